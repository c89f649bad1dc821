// Package txnhistory holds a source cluster's recent transactional offset commits and high
// watermarks, and derives a failover point at which a transaction's consumer offsets count
// if and only if its records do. Package offsetlog feeds it. Fields are exported so that a
// History can be checkpointed.
package txnhistory

import (
	"cmp"
	"slices"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// OffsetsTopic is where Kafka stores committed offsets.
const OffsetsTopic = "__consumer_offsets"

// OffsetsPartition names a partition of OffsetsTopic.
func OffsetsPartition(n int) types.TopicPartition {
	return types.TopicPartition{Topic: OffsetsTopic, Partition: int32(n)}
}

const (
	// Margin is how much history is kept before the time that the mirror has caught up to.
	// Open and unordered transactions move the failover point into it.
	Margin types.Millis = 5 * 60_000
	// maxSize bounds the entries and commits of all logs; each takes about 100 bytes.
	maxSize = 500_000
)

// History is what one standby node knows of one source. The zero value knows nothing.
type History struct {
	Samples Samples
	// Logs has one element per partition of OffsetsTopic, or none if that is unreadable.
	Logs []*Log
	// CaughtUp is the latest time up to which every partition is known to be mirrored.
	CaughtUp types.Millis

	starts map[types.TopicPartition]pendingStart
}

// SetPartitions records the partition count of OffsetsTopic, which never falls.
func (h *History) SetPartitions(n int) {
	for len(h.Logs) < n {
		h.Logs = append(h.Logs, NewLog(0))
	}
}

// SetAbsent records that OffsetsTopic does not exist yet. It returns false, and changes
// nothing, if the topic was seen before: a starting broker may not know it.
func (h *History) SetAbsent() bool {
	h.SetPartitions(1)
	if len(h.Logs) > 1 || h.Logs[0].End > 0 {
		return false
	}
	h.Logs[0].Append(nil, 0)
	return true
}

// Covered reports whether consumer offsets take part in the failover point.
func (h *History) Covered() bool {
	return len(h.Logs) > 0 && !slices.ContainsFunc(h.Logs, func(l *Log) bool { return !l.Loaded })
}

// Transactional reports whether any group commits offsets in transactions.
func (h *History) Transactional() bool {
	return slices.ContainsFunc(h.Logs, func(l *Log) bool { return len(l.LastTxn) > 0 })
}

// ReadUntil is the latest time at which the offsets topic had nothing unread, -1 if none is known.
func (h *History) ReadUntil() types.Millis {
	if !h.Covered() {
		return -1
	}
	at := mirror.Never
	for n, l := range h.Logs {
		at = min(at, h.Samples.of(OffsetsPartition(n)).AbsentAt(l.End))
	}
	return at
}

// Trim discards the history that a mirror with these log ends no longer needs.
func (h *History) Trim(ends map[types.TopicPartition]types.Offset) {
	at := h.CompleteAt(ends)
	h.CaughtUp = at
	for n, l := range h.Logs {
		w := h.Samples.of(OffsetsPartition(n))
		l.fold(func(o types.Offset) bool { return w.KnownBy(o) < at-Margin })
	}
	h.Samples.trim(at - Margin)
	h.Samples.dropColumns(ends)
}

// Bound discards the oldest commits if the history exceeds its memory limit.
func (h *History) Bound() {
	total := 0
	for _, l := range h.Logs {
		total += l.Size
	}
	if total <= maxSize {
		return
	}
	for _, l := range h.Logs {
		keep := (l.Size*maxSize + total - 1) / total
		l.fold(func(types.Offset) bool { return l.Size > keep })
	}
}

// Reaches reports whether the commits go back as far as the mirror lags.
func (h *History) Reaches() bool {
	for n, l := range h.Logs {
		if len(l.Older) > 0 && h.Samples.of(OffsetsPartition(n)).KnownBy(l.From-1) >= h.CaughtUp {
			return false
		}
	}
	return true
}

// Keys lists the offsets that transactions manage, in no particular order.
func (h *History) Keys() []Key {
	var keys []Key
	for _, l := range h.Logs {
		for key := range l.LastTxn {
			keys = append(keys, key)
		}
	}
	return keys
}

// Point is a consistent failover point.
type Point struct {
	// Ends are the offsets to promote the partitions at.
	Ends []types.Offset
	// Offsets are the transactional offsets on those partitions, by group, topic and partition.
	Offsets []Commit
	// Deleted has the last values of the offsets that were recently deleted.
	Deleted map[Key]Value
}

// Point finds the newest provably consistent point of the partitions, whose times must be
// on the history's clock and are refined in place. It has offsets only if Covered.
func (h *History) Point(parts []mirror.TxnFacts, written TxnTopics) (Point, *mirror.Refusal) {
	all := append(make([]mirror.TxnFacts, 0, len(parts)+len(h.Logs)), parts...)
	index := make(map[types.TopicPartition]int, len(parts))
	for i := range parts {
		index[parts[i].TopicPartition] = i
	}
	if h.Covered() {
		for n, l := range h.Logs {
			l.addSkippedProducers(all, index)
			all = append(all, l.facts(OffsetsPartition(n), index))
		}
	}
	for i := range all {
		all[i].Refine(h.Samples.of(all[i].TopicPartition))
	}
	h.participants(written).release(all[:len(parts)])
	cuts, refusal := mirror.ConsistentCuts(all, h.Samples.ongoing()...)
	if refusal != nil {
		return Point{}, refusal
	}
	p := Point{Ends: cuts[:len(parts)], Deleted: map[Key]Value{}}
	for n, cut := range cuts[len(parts):] {
		for key, v := range h.Logs[n].offsetsAt(cut, p.Deleted) {
			i, mirrored := index[key.TopicPartition]
			if !mirrored {
				continue
			}
			if v.Offset > cuts[i] { // committed outside a transaction
				v.Offset, v.Epoch = cuts[i], types.NoLeaderEpoch
			}
			p.Offsets = append(p.Offsets, Commit{key, v})
		}
	}
	slices.SortFunc(p.Offsets, func(a, b Commit) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, c := range p.Offsets {
		if refusal := checkPurged(c, parts[index[c.TopicPartition]].Start); refusal != nil {
			return Point{}, refusal
		}
	}
	return p, nil
}
