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
const OffsetsTopic = mirror.OffsetsTopic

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
	// shrunkSize leaves room, because shrinking visits every entry.
	shrunkSize = maxSize * 31 / 32
	// maxSpared is kept besides, of the groups that have committed little lately.
	maxSpared = maxSize / 4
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
	h.Samples.focus = at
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
		total += l.Size - l.spared
	}
	if total <= maxSize {
		return
	}
	for _, l := range h.Logs {
		l.shrink((l.Size-l.spared)*shrunkSize/total, maxSpared/len(h.Logs))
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

// Inputs visits the partitions that each producer's recent transactions have consumed.
func (h *History) Inputs(visit func(types.ProducerID, types.TopicPartition)) {
	for _, l := range h.Logs {
		for _, e := range l.Entries {
			for i := 0; e.Transactional && i < len(e.Commits); i++ {
				visit(e.Producer, e.Commits[i].TopicPartition)
			}
		}
	}
}

// Point is a consistent failover point.
type Point struct {
	// Cuts has the offsets to promote the partitions at, and the transactions that this drops.
	mirror.Cuts
	// Offsets are the transactional offsets on those partitions, by group, topic and partition.
	Offsets []Commit
	// Deleted has the last values of the offsets that were recently deleted.
	Deleted map[Key]Value
}

// Refine narrows the times in a partition's facts with the samples.
func (h *History) Refine(f *mirror.TxnFacts) { f.Refine(h.Samples.of(f.TopicPartition)) }

// Point finds the newest provably consistent point of the partitions, whose times must be
// on the history's clock and are refined in place. It has offsets only if Covered.
func (h *History) Point(parts []mirror.TxnFacts, written TxnTopics, evidence mirror.Evidence) (Point, *mirror.Refusal) {
	all := append(make([]mirror.TxnFacts, 0, len(parts)+len(h.Logs)), parts...)
	index := make(map[types.TopicPartition]int, len(parts))
	for i := range parts {
		index[parts[i].TopicPartition] = i
	}
	var covered []*Log
	if h.Covered() {
		covered = h.Logs
	}
	for n, l := range covered {
		l.addSkippedProducers(all, index)
		all = append(all, l.facts(OffsetsPartition(n), index)...)
	}
	var sampled watermarks
	for i := range all {
		if all[i].Group == "" { // a group's facts follow those of its partition
			sampled = h.Samples.of(all[i].TopicPartition)
		}
		all[i].Refine(sampled)
	}
	h.participants(written).release(all[:len(parts)])
	evidence.Ongoing = h.Samples.ongoing()
	found, refusal := mirror.ConsistentCuts(all, evidence)
	if refusal != nil {
		return Point{}, refusal
	}
	cuts, groupEnds := found.Ends, map[string]types.Offset{}
	for i := len(parts); i < len(all); i++ {
		if cuts[i] < all[i].End {
			groupEnds[all[i].Group] = cuts[i]
		}
	}
	p := Point{Cuts: found, Deleted: map[Key]Value{}}
	p.Ends = cuts[:len(parts)]
	completed := mirror.ProducersOf(found.Completions)
	for _, l := range covered {
		for key, v := range l.offsetsAt(groupEnds, completed, p.Deleted) {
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
