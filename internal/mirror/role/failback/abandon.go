package failback

import (
	"context"
	"errors"
	"fmt"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

// Abandon takes a failback that was started back, for partitions that have
// accepted nothing of the new source yet: the list before the start with an own
// entry, writable. Leaders that have made their first cut read the tail back from their vault first.
func (svc *Service) Abandon(ctx context.Context, name string, topics []string) ([]string, error) {
	return svc.AbandonOf(ctx, name, topics, "")
}

// AbandonOf is Abandon of one start, as the status tells it: the mirror's, or, of an order for topics, theirs.
func (svc *Service) AbandonOf(ctx context.Context, name string, topics []string, start string) ([]string, error) {
	if err := svc.env.PresentStart(name, start, topics...); err != nil {
		return nil, err
	}
	if err := host.TopicsFollow(svc.env.Node.Image(), name, start, topics); err != nil {
		return nil, err
	}
	// Also an order that names none is for the present one: a broker may hear of it late.
	present := svc.env.StartOf(name)
	list, err := svc.peers.Everywhere(ctx, peer.OpAbandon, peer.OrderRequest(status.FailoverOrder{Topics: topics, StartID: start}, name, present), peer.OperationTimeout)
	if err != nil {
		return nil, fmt.Errorf("mirror %s: %w; run the command again to continue", name, err)
	}
	var words, refused []string
	for _, o := range list {
		if o.Reason != "" {
			refused = append(refused, o.Sentence())
		} else {
			words = append(words, fmt.Sprintf("%s: %s", o.TopicPartition, o.Detail))
		}
	}
	if len(list) > 0 && len(refused) == 0 && len(topics) == 0 {
		// Nothing is to be started again behind the operator's back.
		err = svc.env.Update(ctx, name, func(rec *meta.MirrorRecord) error {
			if err := host.IsPresent(rec, present); err != nil {
				return err
			}
			rec.Want, rec.Cut = meta.WantStopped, nil
			return nil
		})
	}
	restored, unrestored := svc.restoreOffsets(ctx, name, list)
	switch {
	case len(refused) > 0:
		err = fmt.Errorf("mirror %s: %d partitions were rejected: %s: %w", name, len(refused), refused[0], status.ErrRefusedParts)
		return words, errors.Join(err, unrestored)
	case unrestored != nil:
		return words, errors.Join(err, fmt.Errorf("mirror %s: %w; run the command again to continue", name, unrestored))
	case len(list) == 0 && restored:
		return []string{"the groups have their offsets back"}, nil
	case len(list) == 0 && svc.isAbandoned(name, start, topics):
		return []string{fmt.Sprintf("generation %s was already abandoned; nothing was changed", start)}, nil
	case len(list) == 0:
		return nil, fmt.Errorf("mirror %s: no failback is in progress: %w", name, status.ErrState)
	}
	return words, err
}

// abandonHere undoes the failback of the partitions led here. It waits for a failback that works
// in steps, because it would miss the partitions that are still writable.
func (svc *Service) abandonHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	for svc.stepwise.Load() > 0 {
		if !host.Sleep(ctx, startLook) {
			return nil, ctx.Err()
		}
	}
	list := svc.env.LedHere(svc.env.Node.Image(), p.IsOf)
	out := make([]peer.Outcome, len(list))
	r := svc.copiersOf(p.Mirror)
	if r != nil {
		// A promotion that isn't known to have happened yet has halted its copiers, and
		// counts on the log end that it was made at: none may go on beside it (I-141).
		unlock, err := r.LockPromotion(ctx)
		if err != nil {
			return nil, err
		}
		defer unlock()
	}
	// A proposal of its copier may come first.
	if _, err := svc.settle(ctx, list, out, func(l host.LedPartition) (peer.Outcome, *host.Awaited) { return svc.abandonOne(ctx, r, l, p) }); err != nil {
		return out, err
	}
	for i, l := range list {
		if r != nil && out[i].Reason != "" {
			r.Restart(l.ID) // its copier goes on
		}
	}
	return out, nil
}

// abandonOne takes back what the start of an order began; empty: whichever it is. Nobody
// copies beside it until its outcome is certain, as beside a promotion (I-251).
func (svc *Service) abandonOne(ctx context.Context, r *copier.Set, l host.LedPartition, p peer.Request) (out peer.Outcome, change *host.Awaited) {
	if svc.promotions.IsUnsettled(l.ID) {
		return peer.RefusedOutcome(l.Name, &core.Refusal{Reason: core.StaleRequest,
			Detail: "the outcome of its failover is not known yet; try again"}), nil
	}
	svc.promotions.Begin(l.ID)
	defer func() {
		if change == nil { // also after a panic
			svc.promotions.Settle(l.ID)
		}
	}()
	if out, change = svc.abandonHalted(ctx, r, l, p); change != nil {
		tell := change.Done
		change.Done = func(applied bool) { svc.promotions.Settle(l.ID); tell(applied) }
	}
	return out, change
}

func (svc *Service) abandonHalted(ctx context.Context, r *copier.Set, l host.LedPartition, p peer.Request) (peer.Outcome, *host.Awaited) {
	fail := func(err error) (peer.Outcome, *host.Awaited) { return peer.RefusedOutcome(l.Name, err), nil }
	step := core.DefaultPromotionStep
	if r != nil {
		step = int(r.PromotionStep())
		r.Halt(l.ID)
	}
	own, rec, rev, err := copier.Snapshot(ctx, l.Partition)
	if err != nil {
		return fail(err)
	}
	if p.StartID != "" && rec.Mirror != nil && rec.Mirror.StartID != p.StartID {
		return fail(&core.Refusal{Reason: core.StaleRequest, Detail: fmt.Sprintf("the request abandons generation %s, but the partition is in generation %s", p.StartID, rec.Mirror.StartID)})
	}
	if err := core.OfEarlierStart(rec.Mirror, p.TopicStart); err != nil {
		return fail(err)
	}
	if rec.Mirror != nil && rec.Mirror.State == meta.MirrorStarting {
		next, err := core.GoBack(rec, core.Refusal{Reason: core.StaleRequest, Detail: "the operator abandoned the failback"})
		if err != nil {
			return fail(err)
		}
		return peer.Outcome{TopicPartition: l.Name, Detail: "writable again, nothing was truncated"}, host.NewAwaited(l.ID, rev, next)
	}
	if err := core.Abandonable(rec); err != nil {
		return fail(err)
	}
	back, err := copier.ReadBack(ctx, svc.env.Vault, l, own.LogEnd, rec.Mirror.EndBefore, core.BackTo(rec))
	if err != nil {
		return fail(err)
	}
	follows := core.TopicStart(rec.Mirror)
	if own, rec, rev, err = copier.Snapshot(ctx, l.Partition); err != nil {
		return fail(err)
	}
	if rec.Mirror == nil || core.TopicStart(rec.Mirror) != follows {
		return fail(&core.Refusal{Reason: core.StaleRequest, Detail: "the partition has since entered a new mirror generation"})
	}
	next, err := core.Abandon(rec, core.AbandonRequest{TimelineID: svc.env.IDs.Fresh(), Step: int32(step), Own: &own})
	if err != nil {
		return fail(err)
	}
	words := fmt.Sprintf("abandoned at offset %d in leader epoch %d", own.LogEnd, next.LeaderEpoch)
	if back > 0 {
		words += fmt.Sprintf(", %d batches restored from the vault", back)
	}
	return peer.Outcome{TopicPartition: l.Name, Detail: words}, host.NewAwaited(l.ID, rev, next)
}

// isAbandoned reports whether everything of the topics that a start began was taken
// back already: the same order once more.
func (svc *Service) isAbandoned(name, start string, topics []string) bool {
	image, found, p := svc.env.Node.Image(), false, peer.Request{Mirror: name, Topics: topics}
	for t := range image.TopicsByName() {
		for e := range image.PartitionsOf(t.ID) {
			r := e.Record
			if r == nil || r.Mirror == nil || r.Mirror.Name != name || !p.Names(t.Record.Name) {
				continue
			}
			if !r.Writable {
				return false
			}
			of := r.Mirror.StartID
			if len(topics) > 0 {
				of = core.TopicStart(r.Mirror)
			}
			found = found || of == start && r.Mirror.Reason == core.Abandoned
		}
	}
	return start != "" && found
}
