package failback

import (
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/preview"
)

// finishLooks is how often the source is looked at for a start that a crash left: a minute,
// about. Then the partition is opened, as it would have been without the crash.
const finishLooks = 10

// FinishStarts ends starts that a crash left between fence and adoption: with the
// plan that they quoted they go on, or back.
func (svc *Service) FinishStarts(ctx context.Context, link *host.Link) {
	if !svc.awaitStarts(ctx) {
		return
	}
	for n := 1; ; n++ {
		image := svc.env.Node.Image()
		left := svc.env.LedHere(image, func(_ *meta.Topic, e *meta.Partition) bool {
			return e.Record.IsMirror() && e.Record.Mirror.Name == link.Name && e.Record.Mirror.State == meta.MirrorStarting
		})
		if len(left) == 0 {
			return
		}
		for _, l := range left {
			rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
			p := peer.Request{Mirror: link.Name, Topics: []string{l.Name.Topic}, StartID: rec.Mirror.StartID, Heard: true, Rollback: rec.Mirror.Rollback, Plans: map[string]string{l.Name.String(): rec.Mirror.PlanID}}
			if err := svc.finishOne(ctx, l, p, n >= finishLooks); err != nil {
				svc.env.Logger.Warn("cannot complete an interrupted failback yet", "mirror", link.Name, "partition", l.Name.String(), "err", err)
			}
		}
		if !host.Sleep(ctx, link.Backoff(n)) {
			return
		}
	}
}

// startLook is how often it is looked whether a verb's starts are over.
const startLook = 50 * time.Millisecond

// awaitStarts waits while verbs start partitions that are led here: what they have
// begun they end, one way or the other. False if ctx ended first.
func (svc *Service) awaitStarts(ctx context.Context) bool {
	for svc.starting.Load() > 0 {
		if !host.Sleep(ctx, startLook) {
			return false
		}
	}
	return true
}

// finishOne ends one start; last: a source that can't be looked at ends it, too.
func (svc *Service) finishOne(ctx context.Context, l host.LedPartition, p peer.Request, last bool) error {
	var change *host.Awaited
	s, err := preview.FindCandidates(ctx, svc.env, p)
	switch {
	case err != nil && !last:
		return err
	case err != nil:
		svc.env.Logger.Warn("rolling back an interrupted failback: the source is unavailable", "mirror", p.Mirror, "partition", l.Name.String(), "err", err)
		change = svc.goBackOf(ctx, l, core.Refusal{Reason: host.ReasonOf(err), Detail: err.Error()})
	default:
		defer s.Done()
		change = svc.finishLooked(ctx, s, l, p)
	}
	if change == nil {
		return errors.New("cannot read its metadata")
	}
	_, err = svc.env.WriteAll(ctx, []*host.Awaited{change})
	return err
}

func (svc *Service) finishLooked(ctx context.Context, s *preview.Candidates, l host.LedPartition, p peer.Request) (change *host.Awaited) {
	defer peer.Guard(svc.env.Logger, l.Name, nil)
	if !slices.ContainsFunc(s.List, func(o host.LedPartition) bool { return o.ID == l.ID }) {
		s.Seen.Reject(l.Name, &core.Refusal{Reason: core.SourceTopicGone, Detail: "the source does not list the topic"})
	}
	_, change = svc.adoptOne(ctx, s, l, p)
	return change
}
