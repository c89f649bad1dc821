package asclient

import (
	"cmp"
	"context"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/asclient/copytasks"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
)

// runInTurns runs a task until each of the parts has caught up or is failing, and returns their results. No partition waits for
// another one meanwhile. The others are copied for as long as that takes, and a later task reports their errors
// unless they are spoiled.
func (d *Copier) runInTurns(ctx context.Context, kind string, parts, others []tasks.Part) (tasks.Report, error) {
	for {
		r, err := d.dispatchInTurns(ctx, kind, parts, others, time.Time{})
		isUnfinished := slices.ContainsFunc(r.Results, func(r tasks.Result) bool { return r.IsUnfinished })
		if err != nil || !isUnfinished {
			return r, cmp.Or(err, r.Failure())
		}
		if !host.Sleep(ctx, halts.RetryPause) {
			return r, ctx.Err()
		}
	}
}

// copyFor spends a pause on copying some partitions.
func (d *Copier) copyFor(ctx context.Context, pause time.Duration, parts []tasks.Part) error {
	left := func(end time.Time) time.Duration { return end.Sub(clock.Now(ctx)) }
	for end := clock.Now(ctx).Add(pause); left(end) > 0; {
		if len(parts) > 0 {
			if _, err := d.dispatchInTurns(ctx, copytasks.Copy, parts, nil, end); err != nil {
				return err
			}
		}
		if !host.Sleep(ctx, min(max(left(end), halts.RetryPause), shortRound)) {
			return ctx.Err()
		}
	}
	return nil
}

// dispatchInTurns sends one task, which ends by a time unless that is zero.
func (d *Copier) dispatchInTurns(
	ctx context.Context, kind string, parts, others []tasks.Part, endsAt time.Time,
) (r tasks.Report, err error) {
	t := tasks.Task{Kind: kind, IsWide: kind == copytasks.Verify, EndsAt: endsAt, Follows: true}
	var spoiled []tasks.Result
	for _, p := range parts {
		if r, found := d.spoiled[p.TopicPartition]; found {
			spoiled = append(spoiled, r)
		} else {
			t.Parts = append(t.Parts, p)
		}
	}
	isOther := map[types.TopicPartition]bool{}
	// The next step has another driver, which would not know that a partition beside this step is spoiled.
	endsStep := func(r tasks.Result) bool {
		return d.needsPostponed(r) || isSpoiled(r) && (isOther[r.TopicPartition] || !endsAt.IsZero())
	}
	t.EndsEarly = func(results []tasks.Result) bool {
		return slices.ContainsFunc(results, endsStep) || slices.ContainsFunc(results, d.needsOtherReplica)
	}
	for _, p := range others {
		p.Kind = copytasks.Copy
		t.Parts, isOther[p.TopicPartition] = append(t.Parts, p), true
	}
	t.Parts, err = d.chooseReplicas(ctx, kind, t.Parts)
	if err != nil {
		return r, err
	}
	r, err = d.DispatchTask(ctx, t)
	d.retryOnOtherReplicas(r.Results)
	running.Remember[writeTime](d.Progress).observe(r.Results)
	for _, result := range r.Results {
		if isSpoiled(result) {
			d.spoiled[result.TopicPartition] = result
		}
	}
	r.Results = append(r.Results, spoiled...)
	if i := slices.IndexFunc(r.Results, endsStep); i >= 0 {
		return r, tasks.Report{Results: r.Results[i : i+1]}.Failure()
	}
	r.Results = slices.DeleteFunc(r.Results, func(r tasks.Result) bool { return isOther[r.TopicPartition] })
	return r, err
}

func isSpoiled(r tasks.Result) bool { return r.Permanent && halts.Spoils(r.Code) }

// needsPostponed reports whether Kafka may have rejected a write for lack of the postponed settings, which Guard then writes.
func (d *Copier) needsPostponed(r tasks.Result) bool {
	return r.Code == meta.HaltRefused && d.HasPostponed()
}

// needsOtherReplica reports a new mismatch of a renumbered copy, which another replica may be able to continue.
func (d *Copier) needsOtherReplica(r tasks.Result) bool {
	return r.Code == meta.HaltMismatch && d.Ret.Topic(r.Topic).Renumber && !slices.Contains(d.differing[r.TopicPartition], r.Broker)
}

// writeTime is the median of the last task that has timed some writes.
type writeTime struct{ median time.Duration }

func (w *writeTime) observe(results []tasks.Result) {
	var times []time.Duration
	for _, r := range results {
		if r.WriteTime > 0 {
			times = append(times, r.WriteTime)
		}
	}
	if len(times) > 0 {
		slices.Sort(times)
		w.median = times[len(times)/2]
	}
}
