package switchover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/wire"
)

// The source's side of a switchover: its fences, as another cluster's mirror asks for
// them, and as an operator here takes them back.

// Operations that a mirror requests from its source's brokers.
const (
	askFence  = "fence"
	askReopen = "reopen"
	// askFenceQuiet is a fence while clients are still connected. Only a source that makes their writes wait accepts it.
	askFenceQuiet = "fence-quiet"
	// askTakeBack is reopen of a fence that names an attempt.
	askTakeBack = "take-back"
	askReverse  = "reverse"
	askSettle   = "end-transactions"
	askComplete = "complete"

	askReverseLook = "reverse-look"
)

func isFence(what string) bool { return what == askFence || what == askFenceQuiet }

// holdsFence reports whether a partition is closed for who asks.
func (q *asked) holdsFence(rec *meta.PartitionRecord) bool {
	return rec != nil && rec.Fence != nil && rec.Fence.IsOfStart(meta.Fence{ClusterID: q.ClusterID, StartID: q.StartID}) &&
		(rec.Fence.Attempt.IsZero() || rec.Fence.Attempt == q.Attempt)
}

// ServeSource answers what another cluster's mirror asks of its source.
func (svc *Service) ServeSource(ctx context.Context, what string, body []byte) ([]byte, error) {
	var q asked
	if err := json.Unmarshal(body, &q); err != nil || q.ClusterID == "" || q.StartID == "" || len(q.Topics) == 0 {
		return nil, wire.Errorf(wire.ErrInvalidRequest, "cannot decode the body of %s", what)
	}
	switch what {
	case askReverse:
		return nil, svc.takeReverse(ctx, &q)
	case askReverseLook:
		return nil, svc.lookReverse(ctx, &q)
	case askSettle:
		return svc.settleSource(ctx, &q)
	}
	image := svc.env.Node.Image()
	_, hasTxns := image.TopicByName(transactions.StateTopic)
	f := meta.Fence{ClusterID: q.ClusterID, StartID: q.StartID, At: svc.env.Node.Now(), Attempt: q.Attempt}
	change := fenceChange(what, f)
	if what == askComplete {
		change = completeFence(&q)
	}
	var out []fenced
	var ids []meta.PartitionID
	for _, t := range q.Topics {
		for _, n := range t.Partitions {
			f := fenced{TopicPartition: types.TopicPartition{Topic: t.Name, Partition: n}, LogEnd: types.NoOffset, LeaderEpoch: types.NoLeaderEpoch, Transactions: hasTxns}
			out, ids = append(out, f), append(ids, meta.PartitionID{Topic: t.ID, Number: n})
		}
	}
	for i, err := range svc.changeFences(ctx, ids, out, change) {
		if err != nil {
			out[i].Fault = err.Error()
		}
	}
	svc.tellFences(out, fmt.Sprintf("generation %s of cluster %s, switchover %d", q.StartID, q.ClusterID, q.Attempt.Number))
	return json.Marshal(out)
}

// fenceChange is what a mirror's question makes of a partition's record.
func fenceChange(what string, f meta.Fence) func(*meta.PartitionRecord) (meta.PartitionRecord, error) {
	return func(rec *meta.PartitionRecord) (meta.PartitionRecord, error) {
		switch {
		case isFence(what):
			return core.CloseForSwitchover(rec, f)
		case what == askReopen && (f.Attempt.IsZero() || rec.Fence != nil && rec.Fence.Attempt.IsZero()):
			return core.Reopen(rec, f.StartID)
		}
		return core.TakeBack(rec, f)
	}
}

// changeFence writes one partition's fence and gives the log end in the new epoch,
// once that is committed: no client's write follows it.
func (svc *Service) changeFence(ctx context.Context, id meta.PartitionID, f *fenced, change func(*meta.PartitionRecord) (meta.PartitionRecord, error)) error {
	for try := 1; ; try++ {
		p, held := svc.env.Node.Partition(id.Topic, id.Number)
		if !held {
			return errors.New("this broker doesn't hold the partition")
		}
		_, rec, rev, err := copier.Snapshot(ctx, p)
		if err != nil {
			return err
		}
		next, err := change(rec)
		if err != nil {
			return err
		}
		if next.LeaderEpoch != rec.LeaderEpoch || string(next.Encode()) != string(rec.Encode()) {
			refused, err := svc.env.WriteAll(ctx, []*host.Awaited{host.NewAwaited(id, rev, next)})
			if err != nil {
				return err
			}
			switch {
			case refused > 0 && try < host.CommitTries:
				continue
			case refused > 0:
				return fmt.Errorf("its metadata changed concurrently in all %d attempts to update its fence; try again", try)
			}
			f.Opened, f.closed = rec.Fence != nil && next.Fence == nil, f.closed || rec.Fence == nil && next.Fence != nil
		}
		if err := host.AwaitServing(ctx, p, next.LeaderEpoch); err != nil {
			return err
		}
		seen := *f
		err = p.Do(ctx, func(o host.Owned) error {
			if rec, _ = o.Record(); rec == nil || o.Log() == nil || !o.Leading() {
				return errors.New("this broker doesn't lead the partition")
			}
			if next.Fence != nil && (rec.Fence == nil || *rec.Fence != *next.Fence) {
				return errors.New("its fence has since been lifted")
			}
			// Together: where nothing is open, the end is final.
			seen.LeaderEpoch, seen.LogEnd, seen.Open = rec.LeaderEpoch, o.Log().View().LogEnd, peer.OpenOf(o.Log())
			return nil
		})
		if err != nil {
			return err
		}
		*f = seen
		if f.LeaderEpoch != next.LeaderEpoch && try < host.CommitTries {
			continue // an election in between: what the fence said holds in that epoch too
		}
		return nil
	}
}

// Reopen opens what a switchover closed here and did not take back, by an
// operator's word. Whoever opens a source whose mirror was promoted has two primaries.
func (svc *Service) Reopen(ctx context.Context, topics []string) ([]string, error) {
	list, err := svc.peers.Everywhere(ctx, peer.OpReopen, peer.Request{Topics: topics}, peer.OperationTimeout)
	var words []string
	for _, o := range list {
		if o.Reason != "" {
			err = errors.Join(err, errors.New(o.Sentence()))
		} else {
			words = append(words, o.String()+": clients may write again")
		}
	}
	left := svc.closedOf(topics, list)
	for _, tp := range left {
		err = errors.Join(err, fmt.Errorf("%s is still fenced for a switchover: no leader responded; try again once it has one: %w", tp, status.ErrState))
	}
	if len(list)+len(left) == 0 && err == nil {
		err = fmt.Errorf("no partition is fenced for a switchover: %w", status.ErrState)
	}
	return words, err
}

// closedOf lists the partitions that are closed for a switchover, and that no leader spoke for.
func (svc *Service) closedOf(topics []string, spoken []peer.Outcome) []types.TopicPartition {
	image, p := svc.env.Node.Image(), peer.Request{Topics: topics}
	var left []types.TopicPartition
	for t := range image.TopicsByName() {
		for e := range image.PartitionsOf(t.ID) {
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: e.ID.Number}
			if e.Record != nil && e.Record.Fence != nil && p.Names(t.Record.Name) &&
				!slices.ContainsFunc(spoken, func(o peer.Outcome) bool { return o.TopicPartition == tp }) {
				left = append(left, tp)
			}
		}
	}
	return left
}

func (svc *Service) reopenHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	list := svc.env.LedHere(svc.env.Node.Image(), func(t *meta.Topic, e *meta.Partition) bool { return e.Record.Fence != nil && p.Names(t.Record.Name) })
	out, fences := make([]peer.Outcome, len(list)), make([]fenced, len(list))
	ids := make([]meta.PartitionID, len(list))
	for i, l := range list {
		out[i].TopicPartition, fences[i].TopicPartition = l.Name, l.Name
		ids[i] = l.ID
	}
	for i, err := range svc.changeFences(ctx, ids, fences, func(rec *meta.PartitionRecord) (meta.PartitionRecord, error) { return core.Reopen(rec, "") }) {
		if err != nil {
			out[i] = peer.RefusedOutcome(list[i].Name, err)
		}
	}
	svc.tellFences(fences, "reopened by an operator")
	return out, nil
}

// fencesAtOnce is large enough to fill the metadata writer's transactions.
const fencesAtOnce = 1024

var errFenceInterrupted = errors.New("the update of its fence was interrupted; try again")

// changeFences runs changeFence for many partitions concurrently, and returns each one's error.
func (svc *Service) changeFences(ctx context.Context, ids []meta.PartitionID, out []fenced, change func(*meta.PartitionRecord) (meta.PartitionRecord, error)) []error {
	errs := slices.Repeat([]error{errFenceInterrupted}, len(ids))
	_ = clock.Each(ctx, len(ids), fencesAtOnce, func(i int) { // skipped partitions keep their error
		defer peer.Guard(svc.env.Logger, out[i].TopicPartition, nil)
		errs[i] = svc.changeFence(ctx, ids[i], &out[i], change)
	})
	return errs
}
