package source

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/types"
)

// GroupListing names one group of the source.
type GroupListing struct {
	ID           string
	ProtocolType string
	// State is empty for a source that doesn't list states (before KIP-518).
	State string
	// Type is "classic", "consumer", "share" or empty (before KIP-848).
	Type string
}

// listGroupsGrace is how long the other brokers may take once one has listed its groups.
const listGroupsGrace = 5 * time.Second

// Groups lists the groups of every live broker of the source. With an error, the list has
// those of the brokers that responded, and a missing group must not be taken as deleted.
func (c *Client) Groups(ctx context.Context) ([]GroupListing, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	startGrace := sync.OnceValue(func() *time.Timer { return time.AfterFunc(listGroupsGrace, cancel) })
	brokers := c.liveBrokers()
	lists, errs := make([][]GroupListing, len(brokers)), make([]error, len(brokers))
	var work sync.WaitGroup
	for i, id := range brokers {
		work.Go(func() {
			if lists[i], errs[i] = c.groupsAt(ctx, id); errs[i] == nil {
				startGrace()
			} else if ctx.Err() != nil {
				errs[i] = &Error{Kind: ErrTimeout, Broker: fmt.Sprint("broker ", id), Op: "ListGroups", Sentence: "no response in time"}
			}
		})
	}
	work.Wait()
	startGrace().Stop()
	out := slices.Concat(lists...)
	slices.SortFunc(out, func(a, b GroupListing) int { return strings.Compare(a.ID, b.ID) })
	return slices.CompactFunc(out, func(a, b GroupListing) bool { return a.ID == b.ID }), cmp.Or(errs...)
}

// groupsAt lists one broker's groups. If it is still loading some, the result has an error
// and the groups that it was last known to coordinate.
func (c *Client) groupsAt(ctx context.Context, id types.BrokerID) ([]GroupListing, error) {
	kr, address, err := c.askAt(ctx, id, kmsg.NewPtrListGroupsRequest())
	if err != nil {
		return nil, err
	}
	resp := kr.(*kmsg.ListGroupsResponse)
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []GroupListing
	for _, g := range resp.Groups {
		out = append(out, GroupListing{ID: g.Group, ProtocolType: g.ProtocolType, State: g.GroupState, Type: g.GroupType})
		c.coordinators[g.Group] = id // only a group's coordinator lists it
	}
	if resp.ErrorCode != 0 {
		return append(out, c.listed[id]...), answerError(address, "ListGroups", Code(resp.ErrorCode), "")
	}
	c.listed[id] = out
	return out, nil
}

func (c *Client) liveBrokers() []types.BrokerID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Sorted(maps.Keys(c.brokers))
}

func (c *Client) setCoordinator(group string, id types.BrokerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.coordinators[group] = id
}

func (c *Client) forgetCoordinator(group string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.coordinators, group)
}

// CommittedOffset is one offset that a group has committed.
type CommittedOffset struct {
	Offset types.Offset
	// Epoch is the leader epoch of the commit, types.NoLeaderEpoch if the group didn't say.
	Epoch    types.LeaderEpoch
	Metadata string
}

// GroupOffsets is what one group has committed, or why it isn't known.
type GroupOffsets struct {
	Err     error
	Offsets map[types.TopicPartition]CommittedOffset
	// Unstable are the partitions whose offset an open transaction may still change.
	Unstable []types.TopicPartition
	// Unreadable are a share group's partitions whose start offset is not known, with the causes.
	Unreadable map[types.TopicPartition]error
	// Unstarted are those that are reported without a start offset. While a broker does not
	// respond, they may have one.
	Unstarted []types.TopicPartition
}

// FirstUnserved returns the error of the first group that its coordinator has not served, or nil. A listing cannot
// show that, because Kafka omits the groups of an offsets partition without a leader, and reports no error.
func FirstUnserved(fetched map[string]GroupOffsets) error {
	for _, name := range slices.Sorted(maps.Keys(fetched)) {
		err := fetched[name].Err
		code := CodeOf(err)
		if err != nil && code != errcode.GroupIDNotFound && code != CodeGroupAuthorizationFailed {
			return fmt.Errorf("cannot read the offsets of group %q: %w", name, err)
		}
	}
	return nil
}

// GroupOffsets asks the groups' coordinators for all committed offsets. Every
// named group has an entry in the result. stable sets RequireStable (Kafka 2.5 and later).
func (c *Client) GroupOffsets(ctx context.Context, groups []string, stable bool) map[string]GroupOffsets {
	return c.atCoordinators(ctx, groups, func(id types.BrokerID, groups []string, out map[string]GroupOffsets) {
		c.fetchOffsets(ctx, id, groups, stable, out)
	})
}

// atCoordinators calls fetch for all coordinators concurrently, each with its groups.
func (c *Client) atCoordinators(ctx context.Context, groups []string, fetch func(types.BrokerID, []string, map[string]GroupOffsets)) map[string]GroupOffsets {
	out := make(map[string]GroupOffsets, len(groups))
	byBroker := map[types.BrokerID][]string{}
	coordinators, errs := make([]types.BrokerID, len(groups)), make([]error, len(groups))
	c.FindCoordinators(ctx, groups)
	pipelined(len(groups), func(i int) { coordinators[i], errs[i] = c.coordinator(ctx, groups[i]) })
	for i, g := range groups {
		if errs[i] != nil {
			out[g] = GroupOffsets{Err: errs[i]}
			continue
		}
		byBroker[coordinators[i]] = append(byBroker[coordinators[i]], g)
	}
	var mu sync.Mutex // guards out
	var work sync.WaitGroup
	for id, ids := range byBroker {
		work.Go(func() {
			fetched := make(map[string]GroupOffsets, len(ids))
			fetch(id, ids, fetched)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(out, fetched)
		})
	}
	work.Wait()
	return out
}

// pipelined makes n calls, RequestsAtOnce at a time.
func pipelined(n int, call func(i int)) {
	var work sync.WaitGroup
	for first := range min(n, RequestsAtOnce) {
		work.Go(func() {
			for i := first; i < n; i += RequestsAtOnce {
				call(i)
			}
		})
	}
	work.Wait()
}

// FindCoordinators looks up many groups with few requests (KIP-699), and remembers their coordinators. Any group that it
// does not find is looked up alone when it is used, which also reports the error.
func (c *Client) FindCoordinators(ctx context.Context, groups []string) {
	c.mu.Lock()
	unknown := slices.DeleteFunc(slices.Clone(groups), func(name string) bool {
		_, isKnown := c.coordinators[name]
		return isKnown
	})
	c.mu.Unlock()
	if len(unknown) <= RequestsAtOnce { // their own lookups take one round trip too
		return
	}
	chunks := slices.Collect(slices.Chunk(unknown, groupsPerRequest))
	_ = Overlap(ctx, len(chunks), RequestsAtOnce, func(i int) error {
		return c.anyBroker(ctx, func(cn *conn) error {
			resp, err := cn.ask(ctx, &kmsg.FindCoordinatorRequest{CoordinatorKey: chunks[i][0], CoordinatorKeys: chunks[i]})
			if err != nil {
				return err
			}
			for _, found := range resp.(*kmsg.FindCoordinatorResponse).Coordinators {
				if found.ErrorCode == 0 {
					c.setCoordinator(found.Key, types.BrokerID(found.NodeID))
				}
			}
			return nil
		})
	})
}

// coordinator finds a group's coordinator, by memory if it has been seen.
func (c *Client) coordinator(ctx context.Context, group string) (types.BrokerID, error) {
	c.mu.Lock()
	id, ok := c.coordinators[group]
	c.mu.Unlock()
	if ok {
		return id, nil
	}
	err := c.anyBroker(ctx, func(cn *conn) error {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorKey, req.CoordinatorKeys = group, []string{group}
		kr, err := cn.ask(ctx, req)
		if err != nil {
			return err
		}
		resp := kr.(*kmsg.FindCoordinatorResponse)
		code, node := resp.ErrorCode, resp.NodeID
		if resp.Version >= 4 {
			if len(resp.Coordinators) != 1 {
				return protocolError(cn.address, "FindCoordinator", "%d results for one coordinator key", len(resp.Coordinators))
			}
			code, node = resp.Coordinators[0].ErrorCode, resp.Coordinators[0].NodeID
		}
		if code != 0 {
			return answerError(cn.address, "FindCoordinator", Code(code), "group "+group)
		}
		id = types.BrokerID(node)
		return nil
	})
	if err == nil {
		c.setCoordinator(group, id)
	}
	return id, err
}

// groupsPerRequest bounds one OffsetFetch.
const groupsPerRequest = 200

// fetchOffsets asks one coordinator for its groups and puts the answers into out.
func (c *Client) fetchOffsets(ctx context.Context, id types.BrokerID, groups []string, stable bool, out map[string]GroupOffsets) {
	cn, err := c.brokerConn(ctx, id, purposeRequests)
	if err != nil {
		c.failGroups(groups, err, out)
		return
	}
	version, err := cn.versions.choose(cn.address, 9)
	if err != nil {
		c.failGroups(groups, err, out)
		return
	}
	step := 1
	if version >= 8 {
		step = groupsPerRequest
	}
	var mu sync.Mutex // guards out
	var requests errgroup.Group
	requests.SetLimit(RequestsAtOnce)
	for chunk := range slices.Chunk(groups, step) {
		req := kmsg.NewPtrOffsetFetchRequest()
		req.SetVersion(version)
		req.RequireStable = stable
		req.Group, req.Topics = chunk[0], nil // null: all topics (v2)
		if version >= 8 {
			for _, g := range chunk {
				rg := kmsg.NewOffsetFetchRequestGroup()
				rg.Group, rg.Topics = g, nil
				req.Groups = append(req.Groups, rg)
			}
		}
		requests.Go(func() error {
			kr, err := cn.askAt(ctx, req, c.cfg.RequestTimeout)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				c.failGroups(chunk, err, out)
			} else {
				c.takeOffsets(cn.address, chunk, kr.(*kmsg.OffsetFetchResponse), out)
			}
			return nil
		})
	}
	_ = requests.Wait() // errors are reported per group
}

func (c *Client) failGroups(groups []string, err error, out map[string]GroupOffsets) {
	for _, g := range groups {
		c.forgetCoordinator(g)
		out[g] = GroupOffsets{Err: err}
	}
}

func (c *Client) takeOffsets(broker string, groups []string, resp *kmsg.OffsetFetchResponse, out map[string]GroupOffsets) {
	if resp.Version < 8 {
		g := GroupOffsets{Offsets: map[types.TopicPartition]CommittedOffset{}}
		code := Code(resp.ErrorCode)
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if Code(p.ErrorCode) == errcode.UnstableOffsetCommit {
					g.Unstable = append(g.Unstable, types.TopicPartition{Topic: t.Topic, Partition: p.Partition})
				} else if p.ErrorCode != 0 && code == 0 {
					code = Code(p.ErrorCode)
				}
				g.add(t.Topic, p.Partition, p.Offset, p.LeaderEpoch, p.Metadata)
			}
		}
		c.putGroup(broker, groups[0], code, g, out)
		return
	}
	for _, rg := range resp.Groups {
		if !slices.Contains(groups, rg.Group) {
			continue
		}
		g := GroupOffsets{Offsets: map[types.TopicPartition]CommittedOffset{}}
		code := Code(rg.ErrorCode)
		for _, t := range rg.Topics {
			for _, p := range t.Partitions {
				if Code(p.ErrorCode) == errcode.UnstableOffsetCommit {
					g.Unstable = append(g.Unstable, types.TopicPartition{Topic: t.Topic, Partition: p.Partition})
				} else if p.ErrorCode != 0 && code == 0 {
					code = Code(p.ErrorCode)
				}
				g.add(t.Topic, p.Partition, p.Offset, p.LeaderEpoch, p.Metadata)
			}
		}
		c.putGroup(broker, rg.Group, code, g, out)
	}
	for _, g := range groups {
		if _, ok := out[g]; !ok {
			out[g] = GroupOffsets{Err: protocolError(broker, "OffsetFetch", "no response for group %q", g)}
		}
	}
}

func (g *GroupOffsets) add(topic string, partition int32, offset int64, epoch int32, metadata *string) {
	if offset < 0 || partition < 0 {
		return // no commit
	}
	o := CommittedOffset{Offset: types.Offset(offset), Epoch: types.LeaderEpoch(epoch), Metadata: text(metadata)}
	g.Offsets[types.TopicPartition{Topic: topic, Partition: partition}] = o
}

func (c *Client) putGroup(broker, group string, code Code, g GroupOffsets, out map[string]GroupOffsets) {
	if code != 0 {
		g = GroupOffsets{Err: answerError(broker, "OffsetFetch", code, "group "+group)}
		if code == CodeNotCoordinator || code == CodeCoordinatorNotAvailable {
			c.forgetCoordinator(group)
		}
	}
	out[group] = g
}
