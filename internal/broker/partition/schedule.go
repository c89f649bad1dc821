package partition

import (
	"context"
	"math"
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

// EnforceRetention removes what is older or larger than the topics keep, and the segments below a log start.
// A node without its lease removes nothing.
func (set *Set) EnforceRetention(ctx context.Context) {
	if set.HasBacklog() {
		return // the history and the archive have not started
	}
	limits := set.env.retention()
	var partitions, segments int
	var bytes int64
	for p := range set.All() {
		r, err := p.enforceRetention(ctx, limits)
		if ctx.Err() != nil {
			return
		}
		if err != nil && p.serving.Load().err == nil {
			set.env.logger.Warn("background work failed", "partition", p.tp.String(), "err", err)
		}
		if r.Segments > 0 {
			partitions++
			segments += r.Segments
			bytes += r.Bytes
		}
	}
	if segments > 0 {
		set.env.logger.Info("retention removed segments", "partitions", partitions, "segments", segments, "bytes", bytes)
	}
}

// enforceRetention removes one segment in each event, because each costs a sync. What expires meanwhile waits for the next pass.
func (p *Partition) enforceRetention(
	ctx context.Context, limits func(meta.PartitionID, *meta.PartitionRecord) log.Limits,
) (total log.RetentionResult, err error) {
	for left := math.MaxInt; left > 0; {
		var r log.RetentionResult
		err := p.Do(ctx, func(*Owned) (err error) {
			if !p.mayDelete() {
				return nil
			}
			step := limits(meta.PartitionID{Topic: p.id, Number: p.tp.Partition}, p.record)
			step.OneSegment = true
			if !p.leading {
				// The leader's log start decides. A follower that deleted more might have to copy the log again (R15).
				step.Age, step.Size = false, false
			}
			r, err = p.log.EnforceLimits(p.env.now(), step)
			p.env.metrics.Log.RetentionRemoved.Add(float64(r.Segments))
			return p.storageFault(err)
		})
		if err != nil {
			return total, err
		}
		total.Segments += r.Segments
		total.Bytes += r.Bytes
		left = min(left-1, r.Left)
	}
	return total, nil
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
