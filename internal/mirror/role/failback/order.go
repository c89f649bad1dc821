package failback

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/preview"
)

// startHere fails back the partitions that this node leads. If there are many, those that differ
// from the source go first, because only they lack a second copy.
func (svc *Service) startHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	svc.starting.Add(1)
	defer svc.starting.Add(-1)
	p.Heard = svc.awaitStart(ctx, p)
	image := svc.env.Node.Image()
	s, err := preview.FindCandidatesExcept(ctx, svc.env, p, func(l host.LedPartition) bool { return isSwitchedOver(image, l) })
	if err != nil {
		return nil, err
	}
	defer s.Done()
	if len(s.List) > int(s.Settings.PromotionBatch) {
		svc.stepwise.Add(1)
		defer svc.stepwise.Add(-1)
	}
	var all []peer.Outcome
	for _, group := range changedFirst(s) {
		out := make([]peer.Outcome, len(group))
		fences, err := svc.fenceAll(ctx, p, s, image, group, out)
		if err == nil {
			err = svc.adoptAll(ctx, p, group, out, fences)
		}
		if err != nil {
			return all, err
		}
		all = append(all, out...)
	}
	return all, nil
}

// isSwitchedOver reports whether a switchover has fenced a partition. It then needs no first check,
// which only saves writers a needless fence.
func isSwitchedOver(image *meta.Image, l host.LedPartition) bool {
	rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
	return rec != nil && rec.Fence != nil
}

// changedFirst divides the candidates into the groups in which they fail back. An open transaction
// keeps them together, because its abort would make the plan of a writable partition stale.
func changedFirst(s *preview.Candidates) [][]host.LedPartition {
	var changed, others []host.LedPartition
	for _, l := range s.List {
		v, open := l.Partition.View()
		switch {
		case open && v.LastStable < v.HighWatermark:
			return [][]host.LedPartition{s.List}
		case open && s.Seen.EndDiffers(l.Name, v.LogEnd):
			changed = append(changed, l)
		default:
			others = append(others, l)
		}
	}
	if len(changed) == 0 || len(others) < int(s.Settings.PromotionBatch) {
		return [][]host.LedPartition{s.List}
	}
	return [][]host.LedPartition{changed, others}
}

// fenceAll makes the first check and blocks writes (R25). It works in batches, so that the metadata
// writes of an earlier group do not wait for all fences.
func (svc *Service) fenceAll(ctx context.Context, p peer.Request, s *preview.Candidates, image *meta.Image, list []host.LedPartition, out []peer.Outcome) (fences []*host.Awaited, err error) {
	for batch := range slices.Chunk(list, int(s.Settings.PromotionBatch)) {
		done := len(fences)
		changes, err := svc.settle(ctx, batch, out[done:done+len(batch)], func(l host.LedPartition) (peer.Outcome, *host.Awaited) {
			if isSwitchedOver(image, l) {
				return peer.Outcome{TopicPartition: l.Name}, nil // the second check rejects it if it has been reopened
			}
			return svc.beginOne(ctx, s, l, p)
		})
		if err != nil {
			return nil, err
		}
		fences = append(fences, changes...)
	}
	return fences, nil
}

// adoptAll makes the second check, and then adopts the source's timelines or unblocks writes (R25).
func (svc *Service) adoptAll(ctx context.Context, p peer.Request, list []host.LedPartition, out []peer.Outcome, fences []*host.Awaited) error {
	listed := make(map[meta.PartitionID]bool, len(list))
	for _, l := range list {
		listed[l.ID] = true
	}
	s, err := preview.FindCandidatesExcept(ctx, svc.env, p, func(l host.LedPartition) bool { return !listed[l.ID] })
	if err != nil {
		svc.goBackAll(ctx, list, out, fences, core.Refusal{Reason: host.ReasonOf(err), Detail: err.Error()})
		return nil
	}
	defer s.Done()
	_, err = svc.settle(ctx, list, out, func(l host.LedPartition) (peer.Outcome, *host.Awaited) { return svc.adoptOne(ctx, s, l, p) })
	return err
}
