package cutovercopy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/setaside"
)

var (
	opList = peer.Operation[[]setaside.Key, listed]{Name: "cutover-copy-list", Timeout: peer.OperationTimeout}
	opFork = peer.Operation[forkRequest, forked]{Name: "cutover-copy-fork", Timeout: longTimeout}
)

// forksPerRequest keeps a request far below the size limit.
const forksPerRequest = 5000

type listed struct {
	Node   types.BrokerID  `json:"node"`
	Copies []setaside.Copy `json:"copies"`
}

func (s *Service) listHere(_ context.Context, h peer.Header, keys []setaside.Key) (listed, error) {
	if s.store == nil {
		return listed{}, errNoStore
	}
	copies, err := s.store.List(h.Mirror, setaside.Filter{Keys: keys}, math.MaxInt)
	if err != nil {
		s.Env.Logger.Warn("cannot read all replicas of the cutover copies", "mirror", h.Mirror, "err", err)
	}
	return listed{Node: s.Env.Node.NodeID(), Copies: copies}, nil
}

// listing is what the running nodes have of some copies.
type listing struct {
	topics   map[string]*setaside.Topic
	replicas map[types.TopicPartition][]holder
	fault    error
}

type holder struct {
	node types.BrokerID
	setaside.Replica
}

func (s *Service) list(ctx context.Context, mirror string, copies []*meta.CutoverCopy) listing {
	all := listing{topics: map[string]*setaside.Topic{}, replicas: map[types.TopicPartition][]holder{}}
	for some := range slices.Chunk(copies, topicsPerSave) {
		var keys []setaside.Key
		for _, c := range some {
			keys = append(keys, keyOf(c))
		}
		nodes, err := opList.Everywhere(ctx, s.Peers, mirror, keys)
		all.fault = cmp.Or(all.fault, err)
		for _, n := range nodes {
			for _, found := range n.Copies {
				all.topics[found.Name] = &found.Topic
				for _, replica := range found.Replicas {
					tp := types.TopicPartition{Topic: found.Name, Partition: replica.Partition}
					all.replicas[tp] = append(all.replicas[tp], holder{n.Node, replica})
				}
			}
		}
	}
	return all
}

// holdersOf returns the nodes that have the whole of a partition.
func (l listing) holdersOf(c *meta.CutoverCopy, partition int) []holder {
	found := slices.Clone(l.replicas[types.TopicPartition{Topic: c.Plan.Name, Partition: int32(partition)}])
	return slices.DeleteFunc(found, func(h holder) bool { return h.End != c.Ends[partition] })
}

func (l listing) isComplete(c *meta.CutoverCopy) bool {
	for n := range c.Ends {
		if len(l.holdersOf(c, n)) == 0 {
			return false
		}
	}
	return true
}

type forkRequest struct {
	Keys  []setaside.Key     `json:"keys"`
	Forks []host.ForkRequest `json:"forks"`
}

type forked struct {
	Epoch types.BrokerEpoch `json:"epoch"`
	// Faults has a text for each fork, which is empty if it was created.
	Faults []string `json:"faults"`
}

func (s *Service) forkHere(ctx context.Context, h peer.Header, r forkRequest) (forked, error) {
	if s.store == nil {
		return forked{}, errNoStore
	}
	out, past := forked{s.Env.Node.Me().Epoch, make([]string, len(r.Forks))}, s.store.Source(h.Mirror, r.Keys)
	err := clock.Each(ctx, len(r.Forks), atOnce, func(i int) {
		if err := s.Env.ForkPast(ctx, past, r.Forks[i]); err != nil {
			out.Faults[i] = err.Error()
		}
	})
	return out, errors.Join(err, s.Env.Node.ForksMade())
}

// forking is one partition while its replicas are created.
type forking struct {
	of      *meta.CutoverCopy
	request host.ForkRequest
	made    meta.PromotionRecord
	inSync  []meta.ISRMember
	fault   error
}

// create makes the topics appear, all at once. They have Kafka's ids, which their clients know.
func (r *replacement) create(ctx context.Context, copies []*meta.CutoverCopy, stored listing) error {
	run := r.Env.IDs.Fresh()
	record := meta.DrillRecord{Name: "cutover-" + run, Run: run, Mirror: r.mirror.Link.Name, At: r.Env.Node.Now(), Prefix: "cutover-" + run}
	return r.Forks.Create(ctx, record, func(begun meta.Revision) (topics []control.ForkedTopic, err error) {
		forks, byNode := make([][]*forking, len(copies)), map[types.BrokerID][]*forking{}
		for i, c := range copies {
			for n := range c.Ends {
				holders := stored.holdersOf(c, n)
				f, err := r.planFork(c, holders, stored)
				if err != nil {
					return nil, err
				}
				if r.isMirror {
					f.request.TimelineID = timeline.Root(f.made.SourceClusterID, c.Plan.KafkaID).ID
					f.request.Epoch = max(f.request.LastEpoch, f.made.SourceEpoch) + 1
				}
				f.request.Run, f.request.Begun = record.Mark(), begun
				forks[i] = append(forks[i], f)
				for _, h := range holders {
					byNode[h.node] = append(byNode[h.node], f)
				}
			}
		}
		r.forkOn(ctx, byNode)
		for i, c := range copies {
			t := control.ForkedTopic{Name: c.Plan.Name, ID: c.Plan.KafkaID, Configs: r.recordOf(c, stored).Configs}
			for _, f := range forks[i] {
				if len(f.inSync) == 0 {
					return nil, fmt.Errorf("no node could create %s: %w", f.request.Name, f.fault)
				}
				record := f.record(r.Env.Node.Image(), stored.topics[c.Plan.Name])
				if r.isMirror {
					f.makeMirror(&record)
				}
				t.Partitions = append(t.Partitions, record)
			}
			topics = append(topics, t)
		}
		return topics, nil
	})
}

// planFork describes a partition as one that has mirrored Kafka up to the cutover, and is promoted now.
func (r *replacement) planFork(c *meta.CutoverCopy, holders []holder, stored listing) (*forking, error) {
	e, exists := r.Env.Node.Image().Mirror(r.mirror.Link.Name) // the link may not have seen a return's new source yet
	if !exists {
		return nil, errors.New("the mirror has been deleted")
	}
	n, mirror := holders[0].Partition, e.Record
	start, lastEpoch, end := holders[0].Start, types.NoLeaderEpoch, c.Ends[n]
	for _, h := range holders {
		start, lastEpoch = min(start, h.Start), max(lastEpoch, h.LastEpoch)
	}
	settings := r.Env.Config.Topic(r.recordOf(c, stored).Configs)
	made := meta.PromotionRecord{
		SourceClusterID: mirror.SourceClusterID, StartID: mirror.StartID, Mirror: mirror.Name, CutoverAt: c.At,
		LastMirroredEpoch: types.NoLeaderEpoch, LogEnd: end, HighWatermark: end, At: r.Env.Node.Now(),
		SourceStart: start, SourceEnd: end, SourceEpoch: c.Plan.Partitions[n].NextEpoch, SourceSeenAt: c.At, NeverFetched: true,
		KeepsTombstones: !settings.Delete || settings.RetentionBytes < 0,
	}
	made.MissingMs, made.KeepsAfterSwitchover = max(0, made.At-c.At), made.KeepsTombstones
	seen := []types.LeaderEpoch{lastEpoch, made.SourceEpoch}
	if rec := r.successors[c.Plan.Name].partitions[n]; rec != nil && rec.IsMirror() {
		seen = append(seen, rec.LeaderEpoch, rec.Mirror.SourceEpochMax)
	}
	var err error
	made.PromotedEpoch, err = timeline.PromotedEpoch(cmp.Or(r.mirror.Link.Settings().PromotionStep, core.DefaultPromotionStep), seen...)
	return &forking{of: c, made: made, request: host.ForkRequest{
		Of: meta.PartitionID{Topic: c.Plan.ID, Number: n}, As: meta.PartitionID{Topic: c.Plan.KafkaID, Number: n},
		Name: types.TopicPartition{Topic: c.Plan.Name, Partition: n}, Start: start, To: end,
		LastEpoch: lastEpoch, Epoch: made.PromotedEpoch, TimelineID: r.Env.IDs.Fresh(),
	}}, err
}

// forkOn asks all nodes at once, and notes the outcome in each forking.
func (r *replacement) forkOn(ctx context.Context, byNode map[types.BrokerID][]*forking) {
	nodes := slices.Sorted(maps.Keys(byNode))
	members, faults := make([][]meta.ISRMember, len(nodes)), make([][]error, len(nodes))
	_ = clock.Each(ctx, len(nodes), len(nodes), func(i int) { // a node that was not asked has no results
		for some := range slices.Chunk(byNode[nodes[i]], forksPerRequest) {
			var request forkRequest
			for _, f := range some {
				request.Keys, request.Forks = append(request.Keys, keyOf(f.of)), append(request.Forks, f.request)
			}
			request.Keys = slices.Compact(request.Keys)
			result, err := opFork.AskOne(ctx, r.Peers, nodes[i], r.mirror.Link.Name, request)
			for k := range some {
				fault := err
				if err == nil && result.Faults[k] != "" {
					fault = fmt.Errorf("broker %d: %s", nodes[i], result.Faults[k])
				}
				members[i] = append(members[i], meta.ISRMember{ID: nodes[i], BrokerEpoch: result.Epoch})
				faults[i] = append(faults[i], fault)
			}
		}
	})
	for i, node := range nodes {
		for k, fault := range faults[i] {
			f := byNode[node][k]
			f.fault = errors.Join(f.fault, fault)
			if fault == nil {
				f.inSync = append(f.inSync, members[i][k])
			}
		}
	}
}

// record places the partition as it was. Replicas without a fork copy the leader, and other nodes replace removed ones.
func (f *forking) record(image *meta.Image, t *setaside.Topic) meta.PartitionRecord {
	members, placed := control.Members(image), t.Placement[f.request.As.Number]
	var replicas []types.BrokerID
	for _, id := range slices.Concat(placed, members) {
		if len(replicas) < len(placed) && slices.Contains(members, id) && !slices.Contains(replicas, id) {
			replicas = append(replicas, id)
		}
	}
	for _, m := range f.inSync {
		if !slices.Contains(replicas, m.ID) {
			replicas = append(replicas, m.ID)
		}
	}
	slices.SortFunc(f.inSync, func(a, b meta.ISRMember) int { return slices.Index(replicas, a.ID) - slices.Index(replicas, b.ID) })
	made, leader := f.made, f.inSync[0]
	return meta.PartitionRecord{
		Replicas: replicas, ISR: f.inSync, Leader: leader.ID, LeaderBrokerEpoch: leader.BrokerEpoch, LeaderEpoch: made.PromotedEpoch,
		MinISR: t.MinISR, Timelines: timeline.FreshRoot(f.request.TimelineID), Writable: true, Promotions: []meta.PromotionRecord{made},
		Mirror: &meta.MirrorState{
			Name: made.Mirror, State: meta.MirrorStopped, StartID: made.StartID, SourceClusterID: made.SourceClusterID,
			SourceTopicID: f.request.As.Topic, SourceEpochMax: made.SourceEpoch,
			SourceStart: made.SourceStart, SourceEnd: made.SourceEnd, SourceSeenAt: made.SourceSeenAt,
		},
	}
}
