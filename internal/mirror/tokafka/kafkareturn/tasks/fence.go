package tasks

import (
	"context"
	"errors"
	"fmt"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/returnplan/returnway"
	"tidemark/internal/mirror/host"
)

func fenceID(ret *meta.Return) string { return "return-" + ret.ID }

// IsFenced reports whether a return has fenced a partition here.
func IsFenced(rec *meta.PartitionRecord, ret *meta.Return) bool {
	return rec != nil && rec.Fence != nil && rec.Fence.StartID == fenceID(ret)
}

// setFences fences or reopens partitions led here. Each change is conditional on the mirror's
// record, so none can follow a decision to the contrary.
func setFences(ctx context.Context, env *host.Env, e *meta.Mirror, parts []Part, fence bool) error {
	ret, image := e.Record.Return, env.Node.Image()
	isDraining := ret.Phase == meta.ReturnDraining && ret.Halted == "" && ret.FencedAt > 0
	if fence != isDraining || ret.Committed() {
		return errors.New("the return has moved on")
	}
	var changes []*host.Awaited
	for _, p := range parts {
		rec, revision := image.Partition(p.ID, p.Partition)
		if rec == nil || IsFenced(rec, ret) == fence {
			continue
		}
		next, err := core.Reopen(rec, fenceID(ret))
		if fence {
			next, err = core.CloseForSwitchover(rec, meta.Fence{ClusterID: ret.ClusterID, StartID: fenceID(ret), At: env.Node.Now()})
		}
		if err != nil {
			return fmt.Errorf("%s: %w", p.TopicPartition, err)
		}
		c := host.NewAwaited(meta.PartitionID{Topic: p.ID, Number: p.Partition}, revision, next)
		c.Beside = []meta.Compare{meta.ModRevisionIs(image.Keys().Mirror(e.ID), e.ModRevision)}
		changes = append(changes, c)
	}
	rejected, err := env.WriteAll(ctx, changes)
	if err == nil && rejected > 0 {
		err = fmt.Errorf("the metadata of %d partitions changed concurrently", rejected)
	}
	return err
}

// markFollowed changes partitions that are led here. The preview of their failback shows if a change was rejected.
func markFollowed(ctx context.Context, env *host.Env, ret *meta.Return, parts []Part) error {
	if !returnway.Of(ret).KeepsBatches || !ret.Committed() {
		return errors.New("the return has no guest that Kafka could have followed")
	}
	image := env.Node.Image()
	var changes []*host.Awaited
	for _, p := range parts {
		rec, revision := image.Partition(p.ID, p.Partition)
		if IsFenced(rec, ret) && !rec.Fence.Followed {
			changes = append(changes, host.NewAwaited(meta.PartitionID{Topic: p.ID, Number: p.Partition}, revision, core.MarkFollowed(rec)))
		}
	}
	_, err := env.WriteAll(ctx, changes)
	return err
}
