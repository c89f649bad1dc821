package cutovercopy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/setaside"
)

var opSave = peer.Operation[saveRequest, saved]{Name: "cutover-copy-save", Timeout: longTimeout}

// topicsPerSave bounds the size of a request.
const topicsPerSave = 100

// Positions has the groups' positions by topic.
type Positions map[string][]history.GroupOffset

type saveRequest struct {
	request
	Positions Positions `json:"positions,omitempty"`
}

// saved lists the replicas that a node has made durable.
type saved struct {
	Node     types.BrokerID `json:"node"`
	Replicas []savedReplica `json:"replicas"`
	// Fault is why another replica is missing.
	Fault string `json:"fault,omitempty"`
}

type savedReplica struct {
	ID            meta.PartitionID `json:"id"`
	End           types.Offset     `json:"end"`
	Transactional bool             `json:"transactional,omitempty"`
	// IsLost is set if somebody has deleted files of the open log, which can therefore never be linked.
	IsLost bool `json:"lost,omitempty"`
}

// Keeper saves the copies of one return or restore.
type Keeper struct {
	Env       *host.Env
	Peers     *peer.Router
	Mirror    string
	Operation *meta.Return
	// Positions reads those on some sorted topics.
	Positions func(ctx context.Context, topics []string) (Positions, error)
}

// Keep saves the local logs of some of the operation's topics, which must no longer grow. They may be truncated or
// deleted once it has succeeded. It saves no topic twice.
func (k Keeper) Keep(ctx context.Context, topics []string) error {
	if len(topics) == 0 {
		return nil
	}
	if err := k.Env.Update(ctx, k.Mirror, func(rec *meta.MirrorRecord) error { return k.enter(rec, topics) }); err != nil {
		return err
	}
	due := copiesOf(k.Env.Node.Image(), k.Mirror, func(c *meta.CutoverCopy) bool {
		return c.Operation == k.Operation.ID && c.State == meta.CutoverSaving
	})
	if len(due) == 0 {
		return nil
	}
	positions, err := k.Positions(ctx, namesOf(due))
	if err != nil {
		return fmt.Errorf("cannot read the groups' positions: %w", err)
	}
	for some := range slices.Chunk(due, topicsPerSave) {
		if err := k.save(ctx, some, positions); err != nil {
			return err
		}
	}
	return nil
}

// enter adds the copies to the record before any file is written, in place of older ones of the same topics.
func (k Keeper) enter(rec *meta.MirrorRecord, topics []string) error {
	if now := rec.Writing(); now == nil || now.ID != k.Operation.ID || now.Phase != meta.ReturnMirroring {
		return errors.New("the operation changed before its topics were saved")
	}
	var added []meta.CutoverCopy
	for _, name := range topics {
		if c := rec.CutoverCopy(name); c == nil || c.Operation != k.Operation.ID {
			added = append(added, meta.CutoverCopy{
				Plan: planOf(k.Operation, name), Operation: k.Operation.ID, State: meta.CutoverSaving, At: k.Env.Node.Now(),
			})
		}
	}
	all := slices.Concat(added, rec.CutoverCopies)
	slices.SortStableFunc(all, func(a, b meta.CutoverCopy) int { return strings.Compare(a.Plan.Name, b.Plan.Name) })
	rec.CutoverCopies = slices.CompactFunc(all, func(a, b meta.CutoverCopy) bool { return a.Plan.Name == b.Plan.Name })
	return nil
}

// planOf returns what a later return must know about the records that an operation has written to a topic.
func planOf(operation *meta.Return, name string) meta.ReturnTopic {
	t := operation.Topic(name)
	plan := meta.ReturnTopic{Name: name, ID: t.ID, KafkaID: t.KafkaID, Mode: t.Mode}
	if t.Renumber {
		plan.Renumber, plan.Series = true, operation.SeriesOf(t)
	}
	for _, p := range t.Partitions {
		plan.Partitions = append(plan.Partitions, meta.ReturnPartition{
			Tail: p.Tail, End: p.End, Begin: p.Begin, Verified: p.Verified, Map: p.Map, NextEpoch: p.NextEpoch,
			ClientPartition: meta.ClientPartition{Trim: p.Trim, DenseEnd: p.DenseEnd},
		})
	}
	return plan
}

func (k Keeper) save(ctx context.Context, copies []*meta.CutoverCopy, positions Positions) error {
	r := saveRequest{request: requestFor(k.Env, copies), Positions: Positions{}}
	for _, name := range r.Topics {
		r.Positions[name] = positions[name]
	}
	nodes, faults := opSave.Everywhere(ctx, k.Peers, k.Mirror, r)
	holders := map[meta.PartitionID]map[types.BrokerID]savedReplica{}
	for _, n := range nodes {
		for _, replica := range n.Replicas {
			if holders[replica.ID] == nil {
				holders[replica.ID] = map[types.BrokerID]savedReplica{}
			}
			holders[replica.ID][n.Node] = replica
		}
		if n.Fault != "" {
			faults = errors.Join(faults, errors.New(n.Fault))
		}
	}
	image, held := k.Env.Node.Image(), map[string]meta.CutoverCopy{}
	for _, c := range copies {
		next := *c
		next.State = meta.CutoverHeld
		for n := range int32(len(c.Plan.Partitions)) {
			rec, _ := image.Partition(c.Plan.ID, n)
			replica, isSafe := wholeReplica(rec, holders[meta.PartitionID{Topic: c.Plan.ID, Number: n}])
			if replica.IsLost {
				k.Env.Logger.Warn("a log's files have been deleted, so only the vault keeps its topic until that is mirrored again",
					"topic", c.Plan.Name, "partition", n)
				next.State = meta.CutoverSaving
			}
			if !isSafe {
				return errors.Join(fmt.Errorf("cannot keep %s-%d on its in-sync replicas yet", c.Plan.Name, n), faults)
			}
			next.Ends, next.Transactional = append(next.Ends, replica.End), next.Transactional || replica.Transactional
		}
		held[c.Plan.Name] = next
	}
	return update(ctx, k.Env, k.Mirror, copies, func(c *meta.CutoverCopy) bool {
		*c = held[c.Plan.Name]
		return c.IsHeld()
	})
}

// wholeReplica returns a saved replica that equals the leader's, and whether two nodes have one if two can. The result is a
// lost one only if all in-sync replicas are.
func wholeReplica(rec *meta.PartitionRecord, holders map[types.BrokerID]savedReplica) (whole savedReplica, isSafe bool) {
	if rec == nil {
		return whole, false
	}
	whole, hasResponded := holders[rec.Leader]
	end, equal, possible := whole.End, 0, len(rec.ISR)
	for _, replica := range holders {
		if replica.IsLost {
			possible--
		} else if replica.End == end {
			replica.Transactional = replica.Transactional || whole.Transactional
			whole, equal = replica, equal+1
		}
	}
	return whole, hasResponded && equal >= min(possible, 2)
}

func (s *Service) saveHere(ctx context.Context, h peer.Header, r saveRequest) (saved, error) {
	out := saved{Node: s.Env.Node.NodeID()}
	if s.store == nil {
		return out, errNoStore
	}
	image, copies, err := s.resolve(ctx, h.Mirror, r.request)
	if err != nil {
		return out, err
	}
	var replicas []savedReplica
	topics := map[types.TopicID]*setaside.Topic{}
	for _, c := range copies {
		t := describe(image, h.Mirror, c)
		if t == nil || c.State != meta.CutoverSaving {
			continue
		}
		t.Offsets, topics[t.ID] = r.Positions[t.Name], t
		for p := range image.PartitionsOf(t.ID) {
			if p.Record != nil && p.Record.InISR(out.Node) {
				replicas = append(replicas, savedReplica{ID: p.ID})
			}
		}
	}
	faults := make([]error, len(replicas))
	err = clock.Each(ctx, len(replicas), atOnce, func(i int) {
		faults[i] = s.saveReplica(ctx, topics[replicas[i].ID.Topic], &replicas[i])
	})
	for i, replica := range replicas {
		if faults[i] == nil {
			out.Replicas = append(out.Replicas, replica)
		} else {
			out.Fault = fmt.Sprintf("broker %d: %s-%d: %v", out.Node, topics[replica.ID.Topic].Name, replica.ID.Number, faults[i])
		}
	}
	return out, err
}

// describe returns what it takes to create a copy's topic again, or nil if that is gone. A restore's logs are those of a
// temporary topic, so the topic that has the real name supplies the settings.
func describe(image *meta.Image, mirror string, c *meta.CutoverCopy) *setaside.Topic {
	local, exists := image.Topic(c.Plan.ID)
	if !exists {
		return nil
	}
	t := &setaside.Topic{DeletedAt: c.At, Record: local.Record}
	t.ID, t.Mirror, t.Name, t.Partitions = c.Plan.ID, mirror, c.Plan.Name, int32(len(c.Plan.Partitions))
	if named, exists := image.TopicByName(t.Name); exists {
		t.Record = named.Record
	}
	for n := range t.Partitions {
		rec, _ := image.Partition(t.ID, n)
		if rec == nil {
			return nil
		}
		t.MinISR, t.Placement = rec.MinISR, append(t.Placement, rec.Target())
	}
	return t
}

func (s *Service) saveReplica(ctx context.Context, t *setaside.Topic, replica *savedReplica) error {
	part, isHeld := s.Env.Node.Partition(replica.ID.Topic, replica.ID.Number)
	if !isHeld {
		return log.ErrClosed
	}
	linked := make(chan *setaside.Pending, 1) // the function can outlive a canceled call
	err := part.Do(ctx, func(o host.Owned) error {
		if o.Log() == nil {
			return log.ErrClosed
		}
		pending, err := s.store.Link(t, o.Log(), types.NoOffset, s.Env.IDs.Fresh())
		linked <- pending
		return err
	})
	if view, isOpen := part.View(); isOpen && errors.Is(err, fs.ErrNotExist) {
		replica.End, replica.IsLost = view.LogEnd, true
		return nil
	} else if err != nil {
		return err
	}
	pending := <-linked
	replica.End, replica.Transactional = pending.Extent().End, pending.Extent().Transactional
	return pending.Finish()
}
