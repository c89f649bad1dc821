package partition

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/storage/log"
)

// PrepareAgain tries the partitions again that are led here and could not be
// made ready to answer, as on a disk that was full, and minds those that are offline.
func (set *Set) PrepareAgain(ctx context.Context) {
	set.mindOffline(ctx)
	for p := range set.attended() {
		if !p.IsUnprepared() {
			continue
		}
		if err := p.Do(ctx, func(*Owned) error { return p.prepareAgain() }); err != nil && ctx.Err() == nil {
			set.env.logger.Warn("partition still can't be served", "partition", p.tp.String(), "err", err)
		}
	}
}

// onEach runs f on every partition's shard, one after the other, so that a pass
// over 10,000 partitions leaves room for clients in between.
func (set *Set) onEach(ctx context.Context, f func(p *Partition) error) {
	for p := range set.All() {
		if ctx.Err() != nil {
			return
		}
		err := p.Do(ctx, func(*Owned) error { return f(p) })
		if err != nil && ctx.Err() == nil && p.serving.Load().err == nil {
			set.env.logger.Warn("background work failed", "partition", p.tp.String(), "err", err)
		}
	}
}

// EnforceRetention removes what is older or larger than the topics keep. A
// mirror's log start follows its source's; its own retention works beside that,
// as it does on a follower.
func (set *Set) EnforceRetention(ctx context.Context, limits func(meta.PartitionID, *meta.PartitionRecord) log.Limits) {
	if set.HasBacklog() {
		return // the history and the archive have not started
	}
	var partitions, segments int
	var bytes int64
	set.onEach(ctx, func(p *Partition) error {
		if p.log == nil {
			return nil
		}
		r, err := p.log.EnforceLimits(p.env.now(), limits(meta.PartitionID{Topic: p.id, Number: p.tp.Partition}, p.record))
		if err != nil {
			return p.storageFault(err)
		}
		if r.Segments > 0 {
			p.env.metrics.Log.RetentionRemoved.Add(float64(r.Segments))
			partitions, segments, bytes = partitions+1, segments+r.Segments, bytes+r.Bytes
		}
		return nil
	})
	if ctx.Err() == nil && segments > 0 { // after a cancellation, a shard may still be counting
		set.env.logger.Info("retention removed segments", "partitions", partitions, "segments", segments, "bytes", bytes)
	}
}

// FlushDue syncs partitions whose oldest unsynced record is older than flush.ms.
func (set *Set) FlushDue(ctx context.Context) {
	now := clock.Now(set.env.ctx)
	for p := range set.attended() {
		if p.flushMs.Load() <= 0 {
			continue
		}
		v, ok := p.View()
		if !ok || v.RecoveryPoint >= v.LogEnd || !p.flushIsDue(now) {
			continue
		}
		err := p.Do(ctx, func(*Owned) error {
			p.unsyncedSince.Store(0)
			p.startFlush()
			return nil
		})
		if err != nil && ctx.Err() == nil {
			set.env.logger.Warn("flush failed", "partition", p.tp.String(), "err", err)
		}
	}
}

// flushIsDue notes when a partition was first seen with unsynced records, and
// says whether that is longer ago than its flush.ms.
func (p *Partition) flushIsDue(now time.Time) bool {
	limit := p.flushMs.Load()
	if limit <= 0 {
		return false
	}
	since := p.unsyncedSince.Load()
	if since == 0 {
		p.unsyncedSince.Store(now.UnixMilli())
		return limit <= 1
	}
	return now.UnixMilli()-since >= limit
}
