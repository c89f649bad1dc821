package switchover

import (
	"context"
	"errors"
	"fmt"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

// A Tidemark source makes its producers wait while a switchover may still be canceled. It learns
// from the standby that the switchover has completed, and then rejects them or sends them on.

// reportCompleted tells the source that the fences of the partitions are final, and returns a warning
// if that fails. One final fence is enough for the source to send its clients on.
func (s *sides) reportCompleted(ctx context.Context, partitions []switched) []string {
	if !s.tidemark {
		return nil
	}
	ctx, cancel := clock.WithTimeout(ctx, host.ForSize(s.svc.env.Node.Image(), peer.QueryTimeout))
	defer cancel()
	responses, err := s.askAbout(ctx, partitions, askComplete)
	for _, f := range responses {
		if f.Fault != "" {
			err = errors.Join(err, fmt.Errorf("%s: %s", f.TopicPartition, f.Fault))
		}
	}
	if err == nil {
		return nil
	}
	return []string{fmt.Sprintf("The old primary has not learned that the switchover completed, so it does not send its clients here yet (%s). Run the switchover again.", firstLines(err.Error()))}
}

// repeatCompleted is reportCompleted for a switchover whose promotion an earlier request decided.
func (svc *Service) repeatCompleted(ctx context.Context, rec *meta.MirrorRecord) []string {
	link, _ := svc.deps.Running(rec.Name)
	if link == nil || link.Client == nil || rec.Switch == nil || rec.Switch.StartID != rec.StartID || rec.Switch.State != meta.SwitchOrdered {
		return nil
	}
	md, err := link.Client.Metadata(ctx, nil)
	if err != nil {
		return []string{fmt.Sprintf("Cannot tell the old primary that the switchover completed: %v.", err)}
	}
	s := &sides{svc: svc, link: link, name: rec.Name, start: rec.StartID, attempt: rec.Switch.Attempt, tidemark: true}
	image := svc.env.Node.Image()
	for _, t := range md.Topics {
		for n, at := range t.Partitions {
			if p, _ := image.Partition(t.ID, int32(n)); p != nil && p.Mirror != nil && p.Mirror.Name == rec.Name && at.Leader != types.NoBroker {
				s.list = append(s.list, switched{id: meta.PartitionID{Topic: t.ID, Number: int32(n)}, tp: types.TopicPartition{Topic: t.Name, Partition: int32(n)}, leader: at.Leader})
			}
		}
	}
	return s.reportCompleted(ctx, s.list)
}

// completeFence marks a fence as final if it is the one of the switchover q.
func completeFence(q *asked) func(*meta.PartitionRecord) (meta.PartitionRecord, error) {
	return func(rec *meta.PartitionRecord) (meta.PartitionRecord, error) {
		next := rec.Clone()
		if q.holdsFence(rec) {
			fence := *rec.Fence
			fence.Completed, next.Fence = true, &fence
		}
		return next, nil
	}
}
