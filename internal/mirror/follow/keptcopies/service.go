package keptcopies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/setaside"
)

var (
	opSave   = peer.Operation[[]saveRequest, saved]{Name: "set-aside-save", Timeout: 5 * time.Minute}
	opList   = peer.Operation[setaside.Filter, listed]{Name: "set-aside-list", Timeout: peer.OperationTimeout}
	opRemove = peer.Operation[setaside.Filter, peer.None]{Name: "set-aside-remove", Timeout: peer.OperationTimeout}
)

const (
	// MaxListed bounds the set-aside copies that one request lists.
	MaxListed = 1000
	// savedAtOnce lets the file system combine the syncs of several replicas.
	savedAtOnce = 32
)

// Replicas are the logs of this node.
type Replicas interface {
	Node
	Partition(topic types.TopicID, number int32) (host.Partition, bool)
}

// Service reaches the set-aside copies of all nodes. A nil Service has none, and cannot create any.
type Service struct {
	node    Replicas
	peers   *peer.Router
	history *history.Store
	store   *setaside.Store
	freshID func() string
}

// NewService registers the service's operations. It returns nil for a node without a history.
func NewService(node Replicas, peers *peer.Router, past *history.Store, freshID func() string) *Service {
	if past == nil {
		return nil
	}
	s := &Service{node: node, peers: peers, history: past, store: setaside.New(past.Disks()), freshID: freshID}
	opSave.Handle(peers, s.saveHere)
	opList.Handle(peers, s.listHere)
	opRemove.Handle(peers, func(_ context.Context, h peer.Header, f setaside.Filter) (peer.None, error) {
		return peer.None{}, s.store.Remove(h.Mirror, f)
	})
	return s
}

// IsOn reports whether copies can be set aside.
func (s *Service) IsOn() bool {
	return s != nil
}

// Forks returns what creates topics from this node's part of some copies.
func (s *Service) Forks(mirror string, keys []setaside.Key) host.Past {
	return s.store.Source(mirror, keys)
}

type saveRequest struct {
	setaside.Key
	// Offsets are those committed here.
	Offsets []history.GroupOffset `json:"offsets,omitempty"`
}

// saved lists the replicas that a node has made durable.
type saved struct {
	Node     types.BrokerID     `json:"node"`
	Replicas []meta.PartitionID `json:"replicas"`
	// Fault is why another replica is missing.
	Fault string `json:"fault,omitempty"`
}

func (s *Service) saveHere(ctx context.Context, _ peer.Header, requests []saveRequest) (saved, error) {
	image, out := s.node.Image(), saved{Node: s.node.Me().ID}
	var ids []meta.PartitionID
	topics := map[types.TopicID]*setaside.Topic{}
	for _, r := range requests {
		t, exists := image.Topic(r.ID)
		first, _ := image.Partition(r.ID, 0)
		if !exists || first == nil || !first.IsMirror() {
			continue
		}
		topic := &setaside.Topic{Deletion: s.history.DeletionOf(t, first), DeletedAt: r.DeletedAt}
		topic.Offsets = mergeOffsets(r.Offsets, topic.Offsets)
		topics[r.ID] = topic
		for p := range image.PartitionsOf(r.ID) {
			if p.Record != nil && p.Record.InISR(out.Node) {
				ids = append(ids, p.ID)
			}
		}
	}
	faults := make([]error, len(ids))
	err := clock.Each(ctx, len(ids), savedAtOnce, func(i int) {
		faults[i] = s.saveReplica(ctx, topics[ids[i].Topic], ids[i])
	})
	for i, id := range ids {
		if faults[i] == nil {
			out.Replicas = append(out.Replicas, id)
		} else {
			out.Fault = fmt.Sprintf("broker %d: %s-%d: %v", out.Node, topics[id.Topic].Name, id.Number, faults[i])
		}
	}
	return out, err
}

// mergeOffsets prefers the offsets that are committed here, which are the newest. The history adds their metadata, and
// the groups that the source has deleted with the topic.
func mergeOffsets(committed, recorded []history.GroupOffset) []history.GroupOffset {
	type position struct {
		group     string
		partition int32
	}
	merged, index := slices.Clone(committed), map[position]int{}
	for i, o := range merged {
		index[position{o.Group, o.Partition}] = i
	}
	for _, o := range recorded {
		i, isCommitted := index[position{o.Group, o.Partition}]
		if !isCommitted {
			merged = append(merged, o)
		} else if merged[i].Offset == o.Offset {
			merged[i] = o
		}
	}
	return merged
}

var errNotOpen = errors.New("its log is not open")

func (s *Service) saveReplica(ctx context.Context, t *setaside.Topic, id meta.PartitionID) error {
	part, held := s.node.Partition(id.Topic, id.Number)
	if !held {
		return errNotOpen
	}
	linked := make(chan *setaside.Pending, 1) // the function can outlive a canceled call
	err := part.Do(ctx, func(o host.Owned) error {
		rec, _ := o.Record()
		if o.Log() == nil || rec == nil || !rec.IsMirror() {
			return errNotOpen
		}
		pending, err := s.store.Link(t, o.Log(), rec.Mirror.SourceStart, s.freshID())
		linked <- pending
		return err
	})
	if err != nil {
		return err
	}
	return (<-linked).Finish()
}

// save has all nodes set copies aside. It returns the nodes that have each replica, and why others may lack one.
func (s *Service) save(
	ctx context.Context, mirror string, image *meta.Image, keys []setaside.Key,
) (holders map[meta.PartitionID][]types.BrokerID, faults error) {
	requests, err := s.withOffsets(ctx, mirror, image, keys)
	if err != nil {
		return nil, fmt.Errorf("cannot read the committed offsets: %w", err)
	}
	nodes, faults := opSave.Everywhere(ctx, s.peers, mirror, requests)
	holders = map[meta.PartitionID][]types.BrokerID{}
	for _, n := range nodes {
		for _, id := range n.Replicas {
			holders[id] = append(holders[id], n.Node)
		}
		if n.Fault != "" {
			faults = errors.Join(faults, errors.New(n.Fault))
		}
	}
	return holders, faults
}

func (s *Service) withOffsets(
	ctx context.Context, mirror string, image *meta.Image, keys []setaside.Key,
) ([]saveRequest, error) {
	requests, byName := make([]saveRequest, len(keys)), map[string]*saveRequest{}
	ask := peer.Request{Mirror: mirror}
	for i, key := range keys {
		t, _ := image.Topic(key.ID)
		requests[i].Key = key
		byName[t.Record.Name] = &requests[i]
		for n := range t.Record.Partitions {
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: n}
			ask.Cuts = append(ask.Cuts, coordinator.Cut{TopicPartition: tp, Offset: types.NoOffset}) // all are above it
		}
	}
	list, err := s.peers.Everywhere(ctx, peer.OpPast, ask, peer.OperationTimeout)
	for _, o := range list {
		if r := byName[o.Topic]; r != nil && o.Past != nil {
			offset := history.GroupOffset{Group: o.Past.Group, Partition: o.Partition, Offset: o.Past.Offset}
			if o.Share {
				offset.Metadata = group.ShareStart
			}
			r.Offsets = append(r.Offsets, offset)
		}
	}
	return requests, err
}

// isRestorable reports whether each partition's leader has saved it, and a follower too if one is in sync.
func isRestorable(image *meta.Image, t *meta.Topic, holders map[meta.PartitionID][]types.BrokerID) bool {
	for n := range t.Record.Partitions {
		rec, _ := image.Partition(t.ID, n)
		nodes := holders[meta.PartitionID{Topic: t.ID, Number: n}]
		if rec == nil || !slices.Contains(nodes, rec.Leader) || len(nodes) < min(len(rec.ISR), 2) {
			return false
		}
	}
	return true
}

type listed struct {
	Node   types.BrokerID  `json:"node"`
	Copies []setaside.Copy `json:"copies"`
	Fault  string          `json:"fault,omitempty"`
}

func (s *Service) listHere(_ context.Context, h peer.Header, f setaside.Filter) (listed, error) {
	copies, err := s.store.List(h.Mirror, f, MaxListed)
	out := listed{Node: s.node.Me().ID, Copies: copies}
	if err != nil {
		out.Fault = fmt.Sprintf("broker %d: %v", out.Node, err)
	}
	if len(f.Topics) == 0 { // only a restore needs the offsets, and it names its topics
		for i := range copies {
			copies[i].Offsets = nil
		}
	}
	return out, nil
}

// Copy is a set-aside copy on all nodes together.
type Copy struct {
	// Topic is that of the node that saw the source's topic last. Its Before is never 0.
	setaside.Topic
	// times are those that the history may have suggested for undoing the deletion.
	times    []types.Millis
	Replicas map[types.BrokerID][]setaside.Replica
}

// Undoes reports whether a restore to a time means this copy. A restore to any other time, however close, must not get
// the records that were written after it.
func (c *Copy) Undoes(at types.Millis) bool { return slices.Contains(c.times, at) }

// Records counts the copy's offsets.
func (c *Copy) Records() (sum int64) {
	sizes := map[int32]int64{}
	for _, replicas := range c.Replicas {
		for _, r := range replicas {
			sizes[r.Partition] = max(sizes[r.Partition], int64(r.End-r.Start))
		}
	}
	for _, size := range sizes {
		sum += size
	}
	return sum
}

// List returns up to MaxListed of the newest selected copies, oldest first. The error names what may be missing.
func (s *Service) List(ctx context.Context, mirror string, f setaside.Filter) ([]*Copy, error) {
	if !s.IsOn() {
		return nil, nil
	}
	nodes, faults := opList.Everywhere(ctx, s.peers, mirror, f)
	for _, n := range nodes {
		if n.Fault != "" {
			faults = errors.Join(faults, errors.New(n.Fault))
		}
	}
	copies := combine(nodes)
	return copies[max(len(copies)-MaxListed, 0):], faults
}

func combine(nodes []listed) (copies []*Copy) {
	byKey := map[setaside.Key]*Copy{}
	for _, n := range nodes {
		for _, part := range n.Copies {
			c := byKey[part.Key()]
			if c == nil {
				c = &Copy{Topic: part.Topic, Replicas: map[types.BrokerID][]setaside.Replica{}}
				byKey[part.Key()] = c
				copies = append(copies, c)
			}
			if part.Before > c.Before {
				c.Topic = part.Topic
			}
			c.Replicas[n.Node] = append(c.Replicas[n.Node], part.Replicas...)
			c.times = append(c.times, part.Before)
		}
	}
	for _, c := range copies {
		if c.Before == 0 {
			c.Before = c.DeletedAt
			c.times = append(c.times, c.Before)
		}
		isOfAbsentNode := func(at types.Millis) bool { return at < c.Before-history.JoinWithin }
		c.times = slices.DeleteFunc(c.times, isOfAbsentNode)
	}
	slices.SortFunc(copies, func(a, b *Copy) int {
		return cmp.Or(cmp.Compare(a.DeletedAt, b.DeletedAt), cmp.Compare(a.Name, b.Name))
	})
	return copies
}

// RemoveHere deletes this node's part of the selected copies.
func (s *Service) RemoveHere(mirror string, f setaside.Filter) error {
	if s == nil {
		return nil
	}
	return s.store.Remove(mirror, f)
}

// forgetEvery is the pause between two searches for the copies of deleted mirrors.
const forgetEvery = time.Minute

// Run deletes this node's copies of the mirrors that have been deleted, until ctx ends.
func (s *Service) Run(ctx context.Context, report func(error)) {
	for s != nil && clock.Sleep(ctx, forgetEvery) == nil {
		for _, mirror := range s.store.Mirrors() {
			if !s.IsOn() || !isDeleted(s.node.Image(), mirror) {
				continue
			}
			if err := s.store.Remove(mirror, setaside.Filter{}); err != nil {
				report(err)
			}
		}
	}
}

// isDeleted is false while any metadata cannot be read, because that may be the mirror's record.
func isDeleted(image *meta.Image, mirror string) bool {
	for range image.Faults() {
		return false
	}
	_, exists := image.Mirror(mirror)
	return !exists
}
