package partition

import (
	"errors"
	"iter"
	"path/filepath"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/telemetry"
)

// LogDirs describes each log directory and the partitions in it.
func (set *Set) LogDirs() []api.LogDir {
	dirs := set.dirs.All()
	out := make([]api.LogDir, len(dirs))
	index := make(map[*logdir.Dir]int, len(dirs))
	for i, d := range dirs {
		out[i] = api.LogDir{Path: d.Path, TotalBytes: -1, UsableBytes: -1}
		if path, err := filepath.Abs(d.Path); err == nil {
			out[i].Path = path
		}
		index[d] = i
		if d.Failure() != nil {
			out[i].Err = wire.ErrKafkaStorageError
			continue
		}
		if free, err := d.FS.FreeBytes(d.Path); err == nil {
			out[i].UsableBytes = free
		}
		if sized, ok := d.FS.(vfs.Sized); ok {
			if total, err := sized.TotalBytes(d.Path); err == nil {
				out[i].TotalBytes = total
			}
		}
	}
	for p := range set.All() {
		v, ok := p.View()
		if i, known := index[p.dir]; ok && known {
			out[i].Partitions = append(out[i].Partitions, api.LogDirPartition{
				TopicPartition: p.tp, SizeBytes: v.Size, OffsetLag: max(0, int64(v.HighWatermark-v.LogEnd)),
			})
		}
	}
	return out
}

// Stats returns the gauges of every partition.
func (set *Set) Stats() iter.Seq[telemetry.PartitionStat] {
	image := set.session.Image()
	return func(yield func(telemetry.PartitionStat) bool) {
		for p := range set.All() {
			s := p.serving.Load()
			st := telemetry.PartitionStat{TopicPartition: p.tp, LeaderEpoch: s.epoch, Leader: s.err == nil, Offline: errors.Is(s.err, wire.ErrKafkaStorageError)}
			if v, ok := p.View(); ok {
				st.SizeBytes, st.Segments = v.Size, v.Segments
				st.LogStart, st.LogEnd, st.HighWatermark = v.LogStart, v.LogEnd, v.HighWatermark
			}
			if r, _ := image.Partition(p.id, p.tp.Partition); r != nil {
				st.UnderReplicated = st.Leader && len(r.ISR) < len(r.Replicas)
				st.UnderMinISR = st.Leader && len(r.ISR) < r.MinISRNow()
				st.AtMinISR = st.Leader && len(r.ISR) == r.MinISRNow()
				st.Lag = p.behind.Load()
			}
			if !yield(st) {
				return
			}
		}
	}
}

// OpenTransactionLogs counts the mirrored replicas that have an open transaction.
func (set *Set) OpenTransactionLogs() int64 { return set.env.openTransactionLogs.Load() }

func (p *Partition) countOpenTransaction(open bool) {
	switch {
	case open && !p.inTransaction:
		p.env.openTransactionLogs.Add(1)
	case !open && p.inTransaction:
		p.env.openTransactionLogs.Add(-1)
	}
	p.inTransaction = open
}
