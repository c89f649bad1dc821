package driving

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// checkProducerIDs returns a reason to wait while a connected producer has an id that a new Kafka could issue again.
func (d *returnDriver) checkProducerIDs(ctx context.Context) (waiting, err error) {
	found, err := d.Leaders.Dispatch(ctx, d.Mirror.Name, tasks.Task{Kind: tasks.Clients}, nil)
	var ids []string
	for _, c := range found.Clients {
		if planrecord.HasOldProducerID(c, d.Ret) {
			ids = append(ids, c.ClientID)
		}
	}
	if len(ids) > 0 {
		waiting = fmt.Errorf("restart or stop these producers, whose ids the new Kafka would issue again: %s",
			phrase.Names(slices.Compact(planrecord.Sorted(ids))))
	}
	return waiting, err
}

// useUpTime is how often the progress of useUpProducerIDs is reported.
const useUpTime = 10 * time.Second

// useUpProducerIDs takes ids from each broker of a new Kafka until it issues none that a running producer can have.
func (d *returnDriver) useUpProducerIDs(ctx context.Context) error {
	for !d.hasUsedUp {
		waiting, err := d.takeProducerIDs(ctx)
		if err != nil {
			return err
		}
		d.Progress.Wait(waiting, false)
		d.hasUsedUp = waiting == nil
	}
	return nil
}

// takeProducerIDs takes ids for at most useUpTime, and returns a reason to wait if old ones are left.
func (d *returnDriver) takeProducerIDs(ctx context.Context) (waiting, err error) {
	limit := d.Ret.OldProducerIDs
	if limit == 0 || outcome.Accepted(d.Ret.Accepted).Has(outcome.OldProducerIDs, "") {
		return nil, nil
	}
	md, err := d.Kafka.Metadata(ctx, []string{})
	if err != nil {
		return nil, err
	}
	began, reached := clock.Now(ctx), make([]types.ProducerID, len(md.Brokers))
	err = source.Overlap(ctx, len(reached), source.RequestsAtOnce, func(i int) error {
		for count := 1; reached[i] < limit && clock.Since(ctx, began) < useUpTime; count = min(2*count, 256) {
			highest, err := d.Kafka.TakeProducerIDs(ctx, md.Brokers[i].ID, count)
			if err != nil {
				return err
			}
			if highest == types.NoProducer && !host.Sleep(ctx, departurePoll) {
				return ctx.Err()
			}
			reached[i] = max(reached[i], highest)
		}
		return nil
	})
	if err == nil && len(reached) > 0 && slices.Min(reached) < limit {
		waiting = fmt.Errorf("the return is using up the old cluster's producer ids at Kafka, and has reached %d of %d; to skip that, "+
			"restart every idempotent producer, and add --accept %s", slices.Min(reached), limit, outcome.OldProducerIDs)
	}
	return waiting, err
}

// fencing is what has become of a transactional id at Kafka.
type fencing int8

const (
	fenced     fencing = iota // or Kafka does not know the id
	stillInUse                // an instance may work there, on topics that are not returned
	denied
)

// fencings has the outcome for each transactional id that fenceReplaced has handled.
type fencings struct{ sync.Map }

// fenceReplaced raises the producer epochs at Kafka of the transactional ids that have been used here. Kafka would otherwise
// still accept the instance that it knew before the failover. The call must precede the first client's arrival at Kafka,
// because it would fence that new instance too. Each call handles only the ids that this node has not handled yet.
func (d *returnDriver) fenceReplaced(ctx context.Context) error {
	promotedAt, wasPromoted := d.firstPromotion()
	if !wasPromoted || d.Ret.ClusterID != d.Mirror.SourceClusterID {
		return nil
	}
	task := tasks.Task{Kind: tasks.Transactors, Since: promotedAt, TwoPhase: *d.twoPhaseNames()}
	found, err := d.Leaders.Dispatch(ctx, d.Mirror.Name, task, nil)
	ids := slices.DeleteFunc(found.TransactionalIDs, func(id string) bool {
		_, isHandled := running.Remember[fencings](d.Progress).Load(id)
		return isHandled
	})
	if err != nil || len(ids) == 0 {
		return err
	}
	known, hasOtherTopics, err := d.kafkasTransactors(ctx)
	if err != nil {
		return err
	}
	return source.Overlap(ctx, len(ids), source.RequestsAtOnce, func(i int) error {
		outcome, err := d.fence(ctx, ids[i], known, func(t *source.Transactor) bool {
			isUnused := t.StartedAt < 0 // Kafka does not say when such an instance was initialized
			return t.IsOngoing() || hasOtherTopics && (isUnused || t.StartedAt > promotedAt)
		})
		if err == nil {
			running.Remember[fencings](d.Progress).Store(ids[i], outcome)
		}
		return err
	})
}

// firstPromotion returns the time of the earliest failover that the return ends.
func (d *returnDriver) firstPromotion() (at types.Millis, found bool) {
	image := d.Env.Node.Image()
	for _, p := range d.Parts {
		rec, _ := image.Partition(p.ID, p.Partition)
		if promotion := rec.LastPromotion(); promotion != nil && (!found || promotion.At < at) {
			at, found = promotion.At, true
		}
	}
	return at, found
}

// kafkasTransactors lists Kafka's transactional ids that the user may describe, and reports whether Kafka may have topics
// that are not returned.
func (d *returnDriver) kafkasTransactors(ctx context.Context) (known map[string]source.Transactor, hasOtherTopics bool, err error) {
	listed, err := d.Kafka.AllTransactors(ctx)
	if running.IsForbidden(err) { // a Kafka before 3.0 cannot list transactional ids
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	known = map[string]source.Transactor{}
	for _, t := range listed {
		known[t.Name] = t
	}
	hasOtherTopics, err = kafkaadmin.MayHaveOtherTopics(ctx, d.Kafka, planrecord.Sorted(planrecord.NamesOf(d.Ret.Topics)))
	return known, hasOtherTopics, err
}

// fence raises the producer epoch of one transactional id at Kafka, unless the id is in use there. known is nil if Kafka could
// not list its transactional ids.
func (d *returnDriver) fence(
	ctx context.Context, id string, known map[string]source.Transactor, isInUse func(*source.Transactor) bool,
) (fencing, error) {
	t, isKnown := known[id]
	if !isKnown {
		isAllowed, err := d.Kafka.MayTransact(ctx, id)
		if !isAllowed || known == nil {
			return denied, err
		}
		return fenced, err
	}
	if err := d.Kafka.DescribeTransactor(ctx, &t); err != nil {
		return fenced, err
	}
	if isInUse(&t) {
		return stillInUse, nil
	}
	t.TimeoutMs = 60_000 // every Kafka allows that, and the next instance sets its own
	err := d.Kafka.InitTransactor(ctx, &t)
	if source.CodeOf(err) == errcode.TransactionalIDAuthorizationFailed {
		return denied, nil
	}
	return fenced, err
}

// recordUnfenced names the transactional ids whose older instances Kafka still accepts.
func (d *returnDriver) recordUnfenced(r *meta.Return) {
	ids := map[fencing][]string{}
	for id, outcome := range running.Remember[fencings](d.Progress).Range {
		ids[outcome.(fencing)] = append(ids[outcome.(fencing)], id.(string))
	}
	record := func(outcome fencing, why string) {
		if len(ids[outcome]) > 0 {
			findings.Record(r, findings.Unfenced, fmt.Sprintf("Stop any instance from before the failover of these transactional "+
				"producers. They were not fenced at Kafka, because %s: %s.", why, phrase.Names(planrecord.Sorted(ids[outcome]))))
		}
	}
	record(stillInUse, "they may have worked there since")
	record(denied, "that needs Kafka 3.0, and Write on their transactional ids")
}
