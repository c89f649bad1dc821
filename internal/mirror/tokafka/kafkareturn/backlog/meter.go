package backlog

import (
	"context"
	"maps"
	"slices"
	"sync"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

const (
	// trendMs is how long a partition must lose ground to count as falling behind. Rates are those of the last one or two
	// such periods.
	trendMs = 20_000
	// shortestMs is the least period from which the time left is worked out.
	shortestMs = 5000
	// staleMs is the age from which a measurement says nothing about the present.
	staleMs = 3 * trendMs
	// trickleBytes is what any link carries in a second.
	trickleBytes = 32 << 10
)

// Meter follows the backlogs of one operation. The zero value is ready.
type Meter struct {
	mu sync.Mutex
	// The samples are guarded by mu, and never changed.
	older, newer, latest sample
}

type sample struct {
	at    types.Millis
	parts map[types.TopicPartition]part
	// isWhole is set if every partition has been measured.
	isWhole bool
}

type part struct {
	position, end types.Offset
	// copied counts the bytes since the first sample.
	left, copied    int64
	unverified      int64
	gaps            int64
	hasTransactions bool
}

// isMarked reports whether its offsets take transactions or fillers at Kafka. Otherwise only the link limits its copy.
func (p part) isMarked() bool { return p.hasTransactions || p.gaps > 0 }

// Measure asks the leaders about the partitions that are not known to be complete.
func (m *Meter) Measure(ctx context.Context, peers *peer.Router, mirror string, now func() types.Millis, positions []Position) {
	m.mu.Lock()
	last := m.latest.parts
	m.mu.Unlock()
	var asked []Position
	for _, p := range positions {
		old, isKnown := last[p.TopicPartition]
		p.Before = p.Copied
		if isKnown {
			p.Before = old.position
		}
		isComplete := isKnown && old.left+old.unverified == 0 && p.Copied == old.position && p.End <= p.Copied
		if !isComplete {
			asked = append(asked, p)
		}
	}
	var sizes [][]Size
	if len(asked) > 0 {
		sizes, _ = opSizes.Everywhere(ctx, peers, mirror, asked) // record notices what a silent node has left out
	}
	if ctx.Err() == nil {
		m.record(now(), positions, asked, slices.Concat(sizes...))
	}
}

// record adds a sample. A partition whose leader has not responded keeps its last values.
func (m *Meter) record(now types.Millis, all, asked []Position, sizes []Size) {
	m.mu.Lock()
	defer m.mu.Unlock()
	next := sample{at: now, parts: make(map[types.TopicPartition]part, len(all))}
	for _, p := range all {
		if old, isKnown := m.latest.parts[p.TopicPartition]; isKnown {
			next.parts[p.TopicPartition] = old
		}
	}
	found := map[types.TopicPartition]Size{}
	for _, s := range sizes {
		found[s.TopicPartition] = s
	}
	for _, p := range asked {
		if s, isFound := found[p.TopicPartition]; isFound {
			next.parts[p.TopicPartition] = part{
				position: p.Copied, end: s.End, left: s.Left, copied: next.parts[p.TopicPartition].copied + s.Advance,
				unverified: s.Unverified, gaps: p.Gaps, hasTransactions: s.HasTransactions,
			}
		}
	}
	next.isWhole = len(next.parts) == len(all)
	switch {
	case next.copied() == 0 || now-m.latest.at > staleMs: // the time before the copy, or of a halt, does not count
		m.older, m.newer = next, next
	case now-m.newer.at >= trendMs:
		m.older, m.newer = m.newer, next
	}
	m.latest = next
}

func (s sample) copied() (bytes int64) {
	for _, p := range s.parts {
		bytes += p.copied
	}
	return bytes
}

// Reading is the state of a copy.
type Reading struct {
	status.ReturnBacklog
	// Outrun are the topics that grow faster than they are copied, sorted.
	Outrun []string
	// Marked are those of them whose offsets take transactions or fillers at Kafka.
	Marked []string
	// NeedsBandwidth is set if a faster link could help with some of them.
	NeedsBandwidth bool
}

// Read returns nil unless all partitions have been measured lately.
func (m *Meter) Read(now types.Millis) *Reading {
	m.mu.Lock()
	before, after := m.older, m.latest
	m.mu.Unlock()
	if !after.isWhole || now-after.at > staleMs {
		return nil
	}
	period := after.at - before.at
	r := &Reading{}
	var all, slowest trend
	var readBack trend // of the partitions that only the link limits
	outrun := map[string]bool{}
	for name, p := range after.parts {
		r.Bytes += p.left
		old, isKnown := before.parts[name]
		if !isKnown {
			all.left += p.left
			continue
		}
		own := trend{left: p.left, copied: p.copied - old.copied, shrunk: old.left - p.left}
		r.BytesPerSecond += own.copied * 1000 / max(int64(period), 1)
		if !p.isMarked() { // the verification advances in large steps, and is at least as fast as the copy
			readBack.left += p.unverified
			readBack.shrunk += own.copied + max(0, old.unverified-p.unverified)
		}
		if p.position >= old.end { // it has caught up, and what it has left is in flight
			all.shrunk += max(0, own.shrunk)
			continue
		}
		all.left, all.shrunk = all.left+own.left, all.shrunk+own.shrunk
		if own.periods() > slowest.periods() {
			slowest = own
		}
		// One that waits for its turn, or for Kafka, is not outrun. Nor is one whose count of gaps rises: compaction is
		// suspended, so its newer records have none and are copied faster.
		if period >= trendMs && own.copied > 0 && own.shrunk < 0 && p.gaps == old.gaps {
			outrun[name.Topic] = outrun[name.Topic] || p.isMarked()
			writtenPerSecond := (own.copied - own.shrunk) * 1000 / int64(period)
			r.NeedsBandwidth = r.NeedsBandwidth || !p.isMarked() || writtenPerSecond > trickleBytes
		}
	}
	r.Outrun = slices.Sorted(maps.Keys(outrun))
	r.Marked = slices.DeleteFunc(slices.Clone(r.Outrun), func(topic string) bool { return !outrun[topic] })
	r.LeftMs = status.UnknownMs
	isShrinking := all.shrunk > 0 && period >= shortestMs
	if len(outrun) == 0 && (all.left == 0 || isShrinking) {
		r.LeftMs = types.Millis(float64(period) * (max(all.periods(), slowest.periods()) + readBack.periods()))
	}
	r.Statement = r.Describe()
	return r
}

// trend is the change of a backlog during one period, in bytes.
type trend struct{ left, copied, shrunk int64 }

// periods returns how many more such periods the backlog needs, or 0 if it is not shrinking.
func (t trend) periods() float64 {
	if t.shrunk <= 0 {
		return 0
	}
	return float64(t.left) / float64(t.shrunk)
}
