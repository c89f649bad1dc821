package asguest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkaadmin/guestreplicas"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// handBackStall is how long clients wait for a guest that hands nothing back.
const handBackStall = 2 * time.Second

// Tidy makes Kafka's replicas the leaders. Clients cannot move before that, so the limit does not apply, and nothing is left
// for later.
func (d *Return) Tidy(ctx context.Context, limit time.Duration) (running.Change, error) {
	if limit == 0 {
		return nil, nil
	}
	if err := d.awaitHandBack(ctx); err != nil {
		return nil, err
	}
	if err := d.unregister(ctx); err != nil {
		return nil, err
	}
	if err := d.giveBack(ctx, d.Ret, nil); err != nil {
		return nil, err
	}
	return nil, d.checkEnds(ctx)
}

// giveBack covers all of Kafka's topics for nil.
func (d *Return) giveBack(ctx context.Context, plan *meta.Return, topics []string) error {
	notes, err := guestreplicas.GiveBack(ctx, d.Kafka, guestreplicas.Scope{Plan: plan, Partitions: len(d.Parts), Topics: topics})
	if topics == nil || plan.Phase == meta.ReturnAborting { // a topic that leaves the plan may be deleted before the end
		d.Progress.Remarks.Add(notes...)
	}
	return err
}

// awaitHandBack gives a running guest time to put the replicas in the ISR, which spares them an unclean election.
func (d *Return) awaitHandBack(ctx context.Context) error {
	fewest, progressAt := 2*len(d.Parts), clock.Now(ctx)
	for d.isGuestWorking(ctx) && clock.Since(ctx, progressAt) < guestreplicas.Scaled(handBackStall, len(d.Parts)) {
		at, err := d.Kafka.Assignments(ctx, tasks.TopicsOf(d.Parts))
		if err != nil {
			return err
		}
		steps := 0
		for _, l := range at.Partitions {
			if slices.ContainsFunc(l.Replicas, takeover.IsTemporary) {
				steps++
			}
			if guestreplicas.StateOf(l).IsTaken() {
				steps++
			}
		}
		if steps < fewest {
			fewest, progressAt = steps, clock.Now(ctx)
		}
		if steps == 0 || !host.Sleep(ctx, guestreplicas.PollPause(len(d.Parts))) {
			break
		}
	}
	return ctx.Err()
}

func (d *Return) isGuestWorking(ctx context.Context) bool {
	r := d.desk.newest()
	_, isDismissed := d.desk.standing(d.Ret, 0)
	return !isDismissed && r.BrokerEpoch > 0 && r.isFresh(clock.Now(ctx))
}

// unregister comes before the partitions are given back, because a guest that has lost its way here could take them again.
func (d *Return) unregister(ctx context.Context) error {
	d.desk.dismiss()
	err := d.Kafka.UnregisterBroker(ctx, takeover.Guest)
	if source.CodeOf(err) == errcode.PolicyViolation { // a guest that still runs asks for the fence, with or without orders
		return errors.New("waiting until Kafka has fenced the guest, which has too many partitions to be unregistered before that; " +
			"if this lasts, stop the guest's command")
	}
	if err != nil {
		return err
	}
	return d.Kafka.UnregisterBroker(ctx, takeover.Spare)
}

// errIncomplete means that one of Kafka's leaders cannot serve all the records that it has been given.
var errIncomplete = errors.New("the hand-back has left Kafka incomplete")

// checkEnds asks the new leaders themselves. A broker that has crashed since its last fetch may have lost records.
func (d *Return) checkEnds(ctx context.Context) error {
	pending := slices.Clone(d.Parts)
	err := halts.Await(ctx, func() (first error) {
		view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(pending))
		if err != nil {
			return err
		}
		bounds := view.Bounds(ctx, d.Kafka, tasks.PartitionsIn(pending))
		pending = slices.DeleteFunc(pending, func(p tasks.Part) bool {
			err := checkBounds(p.TopicPartition, bounds[p.TopicPartition], d.Ret.Topic(p.Topic).Partitions[p.Partition])
			first = cmp.Or(first, err)
			return err == nil
		})
		return first
	})
	switch {
	case !errors.Is(err, errIncomplete) || ctx.Err() != nil:
		return err
	case d.AcceptsMismatch():
		d.Progress.Remarks.Add(fmt.Sprintf("You accepted that %v.", err))
		return nil
	}
	return halts.Errorf(meta.HaltOutcome, "%w. This cluster still has all records. To write here again, abort with --force; "+
		"to continue at Kafka as it is, repeat the command with --accept %s", err, outcome.Mismatch)
}

// checkBounds compares a leader's offsets, or nil, with the plan. Retention may have raised the log start.
func checkBounds(tp types.TopicPartition, b *source.Bounds, plan meta.ReturnPartition) error {
	switch final := plan.Verified; {
	case b == nil:
		return fmt.Errorf("%w: %s is missing there", errIncomplete, tp)
	case b.Err != nil:
		return fmt.Errorf("%s: %w", tp, b.Err)
	case b.Start == plan.KafkaStart && b.Start > max(plan.Begin, plan.Trim, plan.Start):
		return fmt.Errorf("%w: %s has its old log start %d there again", errIncomplete, tp, b.Start)
	case b.End < final:
		return fmt.Errorf("%w: %s ends at offset %d there, and at %d here", errIncomplete, tp, b.End, final)
	case b.High < final:
		return fmt.Errorf("%s: its high watermark at Kafka has not reached offset %d yet", tp, final)
	case b.Stable < final:
		return fmt.Errorf("%w: %s has an open transaction at offset %d there", errIncomplete, tp, b.Stable)
	}
	return nil
}

// Abort gives Kafka its partitions back with the records that they have by now. It needs no guest. If only some topics leave
// the plan, the guest stays for the others.
func (d *Return) Abort(ctx context.Context, restored bool, undo running.UndoCutover) (running.Change, error) {
	d.desk.withdrawOffer()
	whole, topics := d.Mirror.Return, tasks.TopicsOf(d.Parts)
	if err := d.removeInterruptedRehearsal(ctx); err != nil {
		return nil, err
	}
	if whole.Phase == meta.ReturnAborting {
		isOthers, err := d.isGuestOfOthers(ctx)
		if err == nil && !isOthers {
			topics, err = nil, d.unregister(ctx)
		}
		if err != nil {
			return nil, err
		}
	}
	if !host.Sleep(ctx, halts.RetryPause) { // the brokers learn of the guest's last changes
		return nil, ctx.Err()
	}
	if err := d.removeInterruptedRehearsal(ctx); err != nil { // Kafka may list a new topic only now
		return nil, err
	}
	if err := d.giveBack(ctx, whole, topics); err != nil {
		return nil, err
	}
	if err := d.SettleReturn(ctx); err != nil {
		return nil, err
	}
	undone, err := d.PutBack(ctx, restored, undo)
	if err != nil {
		return nil, err
	}
	return func(r *meta.Return) {
		undone(r)
		for _, t := range r.Topics {
			for n, p := range t.Partitions {
				if p.ProvedIn > 0 {
					t.Partitions[n].Verified = max(p.Verified, p.Begin, d.desk.followedTo(t.KafkaID, int32(n)))
					r.Records += copiedOffsets(p, t.Partitions[n].Verified)
				}
			}
		}
	}, nil
}
