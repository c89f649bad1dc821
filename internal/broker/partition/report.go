package partition

import (
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// reportWait bounds the wait for a partition's owner.
const reportWait = 5 * time.Second

// Report returns the log's end and last epoch after the first cut that it owes (R19).
func (set *Set) Report(ctx context.Context, id meta.PartitionID) meta.LogReport {
	p, ok := set.Lookup(id.Topic, id.Number)
	if !ok {
		return meta.LogReport{Offline: true}
	}
	if !set.HasBacklog() { // a log that is still being recovered must not lose an election for that
		var cancel context.CancelFunc
		ctx, cancel = clock.WithTimeout(ctx, reportWait)
		defer cancel()
	}
	var report meta.LogReport
	err := p.Do(ctx, func(o *Owned) error {
		report = o.p.report()
		return nil
	})
	if err != nil {
		return meta.LogReport{Offline: true}
	}
	return report
}

// report runs on the shard.
func (p *Partition) report() meta.LogReport {
	if p.log == nil || p.record == nil {
		return meta.LogReport{Offline: true}
	}
	v := p.log.View()
	applied, ok := p.applied()
	if p.record.Restored {
		return restoredReport(v, applied)
	}
	owed := timeline.FirstCut(timeline.Replica{
		Applied: applied, HasApplied: ok, History: v.History, LogStart: v.LogStart, LogEnd: v.LogEnd,
	}, p.record.Timelines, p.record.LeaderEpoch)
	end := v.LogEnd
	switch owed.Kind {
	case timeline.CutRefused, timeline.CutEverything:
		return meta.LogReport{Offline: true} // it would not serve
	case timeline.CutAt:
		end = min(end, owed.At)
	}
	return meta.LogReport{LogEnd: end, LastEpoch: lastEpoch(v, end), Earlier: earlierEpochs(v, end)}
}

// earlierEpochsMax keeps the reports of 5,000 partitions within one transaction.
const earlierEpochsMax = 3

// earlierEpochs lists the ends of the epochs that precede the last one below end.
func earlierEpochs(v log.View, end types.Offset) (list []meta.EpochEnd) {
	entries := v.History.Entries()
	for i := len(entries) - 1; i > 0 && len(list) < earlierEpochsMax; i-- {
		if entries[i].Start < end {
			list = append(list, meta.EpochEnd{Epoch: entries[i-1].Epoch, End: entries[i].Start})
		}
	}
	return list
}

// restoredReport tells the log as it is, where the record came from a backup: what
// is owed follows from the list that is chosen of all reports (R19).
func restoredReport(v log.View, applied timeline.Checkpoint) meta.LogReport {
	known := applied.LeaderEpoch
	if latest, ok := v.History.Latest(); ok {
		known = max(known, latest.Epoch)
	}
	return meta.LogReport{LogEnd: v.LogEnd, LastEpoch: lastEpoch(v, v.LogEnd), Restored: &meta.RestoredLog{EpochMax: known, Timelines: applied.List}}
}

// lastEpoch is the epoch of the last record below end.
func lastEpoch(v log.View, end types.Offset) types.LeaderEpoch {
	last := types.NoLeaderEpoch
	for _, e := range v.History.Entries() {
		if e.Start < end {
			last = e.Epoch
		}
	}
	return last
}

// HighWatermark returns the high watermark of a local replica. A follower has none until its leader has
// responded in the current epoch, because a truncation may still be due (R19).
func (set *Set) HighWatermark(id types.TopicID, number int32) (types.Offset, bool) {
	p, ok := set.Lookup(id, number)
	if !ok {
		return 0, false
	}
	return p.agreedHighWatermark()
}
