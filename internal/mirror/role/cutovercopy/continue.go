package cutovercopy

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/mirror/host"
)

// Continue creates deleted topics again from their copies, as mirrors with Kafka's topic ids, which clients expect in the
// next failover. Kafka must have the copies' own batches. A repeated call finishes the work, and leaves other topics alone.
func (s *Service) Continue(ctx context.Context, mirror string, topics []string) error {
	m := host.AwaitRun(ctx, s.Mirror, mirror)
	if m == nil {
		return fmt.Errorf("mirror %s is not running on this node", mirror)
	}
	r := replacement{Service: s, mirror: m, isMirror: true}
	r.copies = s.selected(Scope{Mirror: mirror, Topics: topics}, (*meta.CutoverCopy).IsHeld)
	return s.retry(ctx, func() error {
		stored := r.list(ctx, mirror, r.copies)
		missing := where(r.copies, func(c *meta.CutoverCopy) bool {
			_, exists := s.Env.Node.Image().TopicByName(c.Plan.Name)
			return !exists
		})
		var failure error
		complete := where(missing, stored.isComplete)
		if len(complete) > 0 {
			failure = r.create(ctx, complete, stored)
		}
		if left := where(missing, func(c *meta.CutoverCopy) bool { return !slices.Contains(complete, c) }); len(left) > 0 {
			incomplete := fmt.Errorf("no running node has all partitions of %s", phrase.Names(namesOf(left)))
			failure = errors.Join(failure, incomplete, stored.fault)
		}
		return errors.Join(failure, s.Env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
			return r.detach(image, stored), nil
		}))
	})
}

// makeMirror turns the record of a promoted fork into that of a mirror that has copied as much from Kafka. Its leader compares
// the logs before it fetches, as after a restart.
func (f *forking) makeMirror(rec *meta.PartitionRecord) {
	rec.Writable, rec.Promotions, rec.LeaderEpoch = false, nil, f.request.Epoch
	rec.Mirror.State, rec.Mirror.SourceEpochMax, rec.Mirror.Copied = meta.MirrorLogAlignment, f.request.LastEpoch, true
}
