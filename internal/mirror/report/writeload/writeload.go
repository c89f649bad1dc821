// Package writeload measures what applications write to the source's partitions, and how fast this node could write
// that back. It only reads, and core/standby/returnplan/returnspeed judges the result.
package writeload

import (
	"context"
	"sync/atomic"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnspeed"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

const (
	// Rates are those of the last one or two periods, and of at least leastPeriod.
	period      = types.Millis(60_000)
	leastPeriod = types.Millis(5000)
	// speedLifetime spares the source, to which a measurement sends up to 32 MiB.
	speedLifetime = types.Millis(60 * 60_000)
	// sampleBytes bounds what is read of a partition with transactions. The others are not read.
	sampleBytes = 256 << 10
)

// Source is what the meter needs of the mirror's client.
type Source interface {
	Metadata(ctx context.Context, topics []string) (*source.Metadata, error)
	RoundTrip(broker types.BrokerID) time.Duration
	source.Uploader
}

// Meter measures the partitions of one mirror that this node leads.
type Meter struct {
	Link *host.Link
	// SourceEnd returns a partition's end at the source, and when that was seen. The time is 0 if it is unknown.
	SourceEnd func(meta.PartitionID) (types.Offset, types.Millis)
	// WriteTime returns how long the source takes to replicate a write, or 0.
	WriteTime func() time.Duration

	isBusy, isDoubted atomic.Bool
	report            atomic.Pointer[returnspeed.Report]
	// Only the caller that has set isBusy uses the rest.
	ends       map[meta.PartitionID]ends
	speed      float64
	measuredAt types.Millis
}

// ends are two earlier sightings of a partition's end.
type ends struct{ older, newer sighting }

type sighting struct {
	end types.Offset
	at  types.Millis
}

// Report returns the last result, or nil.
func (m *Meter) Report() *returnspeed.Report { return m.report.Load() }

// Doubt has the link measured again if it was too slow, because the operator may have applied a remedy.
func (m *Meter) Doubt() {
	if r := m.Report(); r != nil && r.IsOutrun() {
		m.isDoubted.Store(true)
	}
}

// Measure renews the report. It keeps the last one while the source is down, and has none after a failover.
func (m *Meter) Measure(ctx context.Context) {
	client, isReal := m.Link.Client.(Source)
	if !isReal || m.isBusy.Swap(true) {
		return
	}
	defer m.isBusy.Store(false)
	if m.Link.Record().Want == meta.WantStopped {
		m.ends = nil
		m.report.Store(nil)
		return
	}
	if down, met := m.Link.Health.Last(host.SyncMetadata); !met || down != "" || !m.Link.IsRunning() {
		return
	}
	writes, isKnown := m.writes()
	if !isKnown {
		return
	}
	report, err := m.compare(ctx, client, writes)
	if err != nil {
		report = returnspeed.Report{Failure: err.Error()}
	}
	if ctx.Err() == nil {
		m.report.Store(&report)
	}
}

func (m *Meter) compare(ctx context.Context, client Source, writes []returnspeed.Writes) (returnspeed.Report, error) {
	if len(writes) == 0 {
		return returnspeed.Report{}, nil
	}
	md, err := client.Metadata(ctx, []string{})
	if err != nil || md.Tidemark { // it would fail back, at the speed of a mirror
		return returnspeed.Report{}, err
	}
	var roundTrip float64
	for _, id := range md.BrokerIDs() {
		roundTrip = max(roundTrip, client.RoundTrip(id).Seconds())
	}
	connections, now := returnspeed.Connections(writes, roundTrip), m.Link.Node.Now()
	isDoubted := m.isDoubted.Swap(false)
	if connections > 0 && (m.speed == 0 || isDoubted || now-m.measuredAt > speedLifetime) {
		m.speed, err = source.MeasureSpeed(ctx, client, md.BrokerIDs(), connections)
		m.measuredAt = now
	}
	link := writeback.Link{RoundTrip: roundTrip, BytesPerSecond: m.speed, WriteTime: m.WriteTime().Seconds()}
	return returnspeed.Compare(writes, link), err
}

// writes returns the partitions that have grown. It reports false if none has been watched for long enough.
func (m *Meter) writes() (writes []returnspeed.Writes, isKnown bool) {
	follows := func(_ *meta.Topic, p *meta.Partition) bool { return host.FollowsSource(p.Record, m.Link.Name) }
	led := m.Link.LedHere(m.Link.Node.Image(), follows)
	before := m.ends
	m.ends, isKnown = make(map[meta.PartitionID]ends, len(led)), len(led) == 0
	for _, p := range led {
		var now sighting
		now.end, now.at = m.SourceEnd(p.ID)
		if now.at <= 0 {
			continue
		}
		seen, isWatched := before[p.ID]
		if !isWatched || now.end < seen.newer.end {
			seen = ends{now, now}
		} else if now.at-seen.newer.at >= period {
			seen = ends{seen.newer, now}
		}
		m.ends[p.ID] = seen
		if now.at-seen.older.at < leastPeriod {
			continue
		}
		isKnown = true
		if now.end == seen.older.end {
			continue
		}
		// The part that has been copied stands for all that was written.
		work, offsets := workFrom(p.Partition.Log(), seen.older.end)
		if offsets > 0 {
			seconds := float64(now.at-seen.older.at) / 1000 * float64(offsets) / float64(now.end-seen.older.end)
			writes = append(writes, returnspeed.Writes{TopicPartition: p.Name, Work: work, Seconds: seconds})
		}
	}
	return writes, isKnown
}

// workFrom returns what it takes to copy the newest records from an offset on, and how many offsets those have. That is
// 0 if the log cannot be read, which the check reports elsewhere.
func workFrom(l *log.Log, from types.Offset) (writeback.Work, types.Offset) {
	if l == nil {
		return writeback.Work{}, 0
	}
	view := l.View()
	from = min(max(from, view.LogStart), view.LogEnd)
	bytes, err := l.SizeFrom(from)
	if err != nil {
		return writeback.Work{}, 0
	}
	if !l.HasTransactionalProducer() {
		return writeback.Work{Bytes: bytes}, view.LogEnd - from
	}
	newest, err := l.OffsetAtSize(sampleBytes)
	if err != nil {
		return writeback.Work{}, 0
	}
	// Compaction is held during a stay, so the gaps that it has made would not exist.
	from = max(from, newest, l.Cleaned())
	var buffer []byte
	read := func(at types.Offset) (_ []byte, err error) {
		buffer, err = logread.ReadIntact(l, buffer, at, view.LogEnd, sampleBytes)
		return buffer, err
	}
	work, err := logcopy.MeasureWork(logcopy.Log{Start: from, End: view.LogEnd, Index: l, Read: read}, from, logcopy.MergedBytes)
	if err != nil {
		return writeback.Work{}, 0
	}
	return work.Without(writeback.OfAnyRound), max(0, view.LogEnd-from)
}
