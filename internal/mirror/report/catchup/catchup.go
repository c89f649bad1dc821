// Package catchup estimates how long a mirror needs to close its lag. It compares the partitions of two statuses, so
// it does no work unless somebody asks for the status of a mirror that is behind.
package catchup

import (
	"slices"
	"sync"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

const (
	// MinPeriod is the shortest time over which progress is measured. A sample older than maxPeriod says too little
	// about the present.
	MinPeriod = types.Millis(3000)
	maxPeriod = types.Millis(15_000)
	// usualLagMs is more than a mirror that keeps up is behind, even at a distance.
	usualLagMs = 1000
	// noise is the share of the copied bytes by which a lag must shrink to count as shrinking.
	noise = 0.02
)

// Never is the duration of something that does not end at the measured rate.
const Never = types.Millis(-1)

// IsBehind reports whether a partition lacks more than the records that are on their way.
func IsBehind(p status.PartitionStatus) bool {
	return p.Promotion == nil && p.LagRecords > 0 && p.Loss != nil && (p.Loss.Ms >= usualLagMs || p.Loss.Ms == status.UnknownMs)
}

// Sample has the partitions' positions at one time. It is never changed.
type Sample struct {
	at        types.Millis
	positions map[types.TopicPartition]position
}

type position struct {
	end           types.Offset
	lag, lagBytes int64
}

func nameOf(p *status.PartitionStatus) types.TopicPartition {
	return types.TopicPartition{Topic: p.Topic, Partition: p.Partition}
}

func positionOf(p *status.PartitionStatus) position {
	return position{end: p.End, lag: p.LagRecords, lagBytes: p.LagBytes}
}

// Meter keeps the last two samples of one mirror. The zero value is ready.
type Meter struct {
	mu           sync.Mutex
	older, newer *Sample // guarded by mu
}

// Record takes in a status, and returns the earlier sample to compare it with, or nil if there is none yet.
func (m *Meter) Record(now types.Millis, partitions []status.PartitionStatus) *Sample {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.ContainsFunc(partitions, IsBehind) {
		m.older, m.newer = nil, nil
		return nil
	}
	if m.newer == nil || now-m.newer.at >= MinPeriod || now < m.newer.at {
		m.older = m.newer
		m.newer = sampleOf(now, partitions)
	}
	if m.older == nil || now-m.older.at < MinPeriod || now-m.older.at > maxPeriod {
		return nil
	}
	return m.older
}

func sampleOf(now types.Millis, partitions []status.PartitionStatus) *Sample {
	s := &Sample{at: now, positions: make(map[types.TopicPartition]position, len(partitions))}
	for i := range partitions {
		if p := &partitions[i]; p.End >= 0 && p.LagRecords >= 0 {
			s.positions[nameOf(p)] = positionOf(p)
		}
	}
	return s
}

// Estimate extrapolates the progress of one period.
type Estimate struct {
	Period types.Millis
	// Wait is how long the lag takes to close while producers keep writing, and Copy once they have stopped.
	// Either can be Never.
	Wait, Copy types.Millis
	// Stalled counts the partitions that were behind throughout the period, and have not advanced.
	Stalled int
}

// Compare estimates when these partitions will have caught up. It counts bytes, because the partitions share a
// link, and their records differ in size.
func (s *Sample) Compare(now types.Millis, partitions []status.PartitionStatus) Estimate {
	e := Estimate{Period: now - s.at}
	var remaining, copied, shrunk float64
	for i := range partitions {
		p := &partitions[i]
		after := positionOf(p)
		before, isSampled := s.positions[nameOf(p)]
		size := recordSize(before, after)
		remaining += size * float64(max(after.lag, 0))
		if !isSampled {
			continue
		}
		copied += size * float64(max(after.end-before.end, 0))
		shrunk += size * float64(before.lag-after.lag)
		if before.lag > 0 && after.lag > 0 && after.end <= before.end {
			e.Stalled++
		}
	}
	e.Wait, e.Copy = Never, Never
	if copied > 0 {
		e.Copy = types.Millis(float64(e.Period) * remaining / copied)
	}
	if copied > 0 && shrunk > noise*copied {
		e.Wait = types.Millis(float64(e.Period) * remaining / shrunk)
	}
	return e
}

// recordSize is 0 for a partition that had no lag at either time.
func recordSize(before, after position) float64 {
	for _, p := range []position{after, before} {
		if p.lag > 0 {
			return max(float64(p.lagBytes)/float64(p.lag), 1)
		}
	}
	return 0
}
