package restorepoint

import (
	"slices"

	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
)

const (
	// MaxAge bounds how far a restore goes back for the sake of a consistent point.
	MaxAge types.Millis = 5 * 60_000
	// MaxRewind bounds how far a partition that lags sets the groups of all topics back.
	MaxRewind types.Millis = 60_000
	// Margin stands for a delay that was not recorded: a mirror's lag, or the time between a transaction's markers.
	Margin types.Millis = 5000
)

// Stored is what the history or the archive can restore of a topic.
type Stored struct {
	ID            types.TopicID
	Name          string
	Transactional bool
	Partitions    []Range
}

// Range is the offsets of a stored log. Compaction has worked on those below Cleaned.
type Range struct{ Start, End, Cleaned types.Offset }

// Flaw says why exactly-once applications may not continue exactly. The zero value means that they do.
type Flaw int

// The flaws, from the lesser to the greater.
const (
	// OffsetsUnknown leaves transactions whole, but groups can be behind their output.
	OffsetsUnknown Flaw = iota + 1
	// NoPoint can also leave a transaction committed in only some of its partitions.
	NoPoint
	// Declined is the same, by the operator's choice.
	Declined
)

// Choice is the state to restore.
type Choice struct {
	// Topics has the ends and the transactional offsets to restore. It is nil if no point fits.
	Topics map[types.TopicID]*Topic
	// GroupsAt is the latest time whose group offsets cannot be ahead of the restored records.
	GroupsAt types.Millis
	// GroupsAhead is set if MaxRewind keeps GroupsAt ahead of a partition that lagged.
	GroupsAhead bool
	// Copied is the time up to which every partition of the mirror is complete, or 0 if that is unknown.
	Copied types.Millis
	Flaw   Flaw
}

// LimitRewind keeps GroupsAt within MaxRewind of a time.
func (c *Choice) LimitRewind(from types.Millis) {
	if limit := from - MaxRewind; c.GroupsAt < limit {
		c.GroupsAt, c.GroupsAhead = limit, true
	}
}

// Choose returns the newest of the points that lies within the stored topics. asOf is the time of their oldest
// partition. Topics without transactions keep their later records, which applications process afterwards.
func Choose(points []Point, topics []Stored, asOf types.Millis, mirrored bool) Choice {
	var best Point
	c := Choice{GroupsAt: asOf}
	transactional := slices.ContainsFunc(topics, func(t Stored) bool { return t.Transactional })
	for _, p := range points {
		if p.CopiedAt <= asOf {
			c.Copied = max(c.Copied, p.Copied)
		}
		if p.FoundAt == 0 || asOf-p.FoundAt > MaxAge || !p.isBetterThan(best) {
			continue
		}
		if fitted := p.fit(topics); fitted != nil {
			best, c.Topics = p, fitted
		}
	}
	switch {
	case c.Topics != nil:
		c.GroupsAt = best.Complete
		c.GroupsAhead = best.Copied > 0 && best.Complete-best.Copied > MaxRewind
	case mirrored && c.Copied > 0:
		c.GroupsAt = c.Copied
	case mirrored:
		c.GroupsAt -= Margin
	}
	noneBegun := len(points) > 0 && !slices.ContainsFunc(points, func(p Point) bool { return !p.NoTransactions })
	switch {
	case !transactional || noneBegun:
	case c.Topics == nil:
		c.Flaw, c.GroupsAt = NoPoint, c.GroupsAt-Margin
	case best.OffsetsUnknown:
		c.Flaw, c.GroupsAt = OffsetsUnknown, c.GroupsAt-Margin
	}
	return c
}

// Everything is Choose for an operator who wants all stored records, even of transactions that are not whole.
func Everything(points []Point, topics []Stored, asOf types.Millis, mirrored bool) Choice {
	points = slices.Clone(points)
	for i := range points {
		points[i].FoundAt = 0
	}
	c := Choose(points, topics, asOf, mirrored)
	if c.Flaw == NoPoint {
		c.Flaw = Declined
	}
	return c
}

// Chooser is Choose or Everything.
type Chooser func(points []Point, topics []Stored, asOf types.Millis, mirrored bool) Choice

func (p Point) isBetterThan(other Point) bool {
	if other.FoundAt > 0 && p.OffsetsUnknown != other.OffsetsUnknown {
		return other.OffsetsUnknown
	}
	if p.Complete == other.Complete { // a stale partition holds it back
		return p.FoundAt > other.FoundAt
	}
	return p.Complete > other.Complete
}

// fit returns nil unless the stored topics have all that the point needs.
func (p Point) fit(topics []Stored) map[types.TopicID]*Topic {
	fitted := map[types.TopicID]*Topic{}
	for _, stored := range topics {
		t := p.Topics[stored.ID]
		if t == nil {
			t = &Topic{}
		}
		fitted[stored.ID] = t.fit(stored)
		if fitted[stored.ID] == nil {
			return nil
		}
	}
	return fitted
}

func (t *Topic) fit(stored Stored) *Topic {
	out := &Topic{Transactional: t.Transactional || stored.Transactional}
	if len(t.Ends) > len(stored.Partitions) || out.Transactional && len(t.Ends) < len(stored.Partitions) {
		return nil
	}
	for n, r := range stored.Partitions {
		end := r.End
		if out.Transactional {
			end = max(t.Ends[n], r.Start)
		}
		lacksRecords := n < len(t.Ends) && t.Ends[n] > r.End
		lacksOlderValues := end < min(r.End, r.Cleaned)
		if lacksRecords || lacksOlderValues {
			return nil
		}
		out.Ends = append(out.Ends, end)
	}
	for _, o := range t.Offsets {
		if o.Partition < 0 || int(o.Partition) >= len(t.Ends) {
			return nil
		}
		start, isPurged := stored.Partitions[o.Partition].Start, txnhistory.IsRepartition(stored.Name)
		if isPurged && max(o.Offset, 0) < min(start, t.Ends[o.Partition]) {
			return nil // the application has deleted records that it would need again
		}
		o.Absent = o.Absent || o.Offset < 0
		if isPurged || o.Offset < 0 {
			o.Offset = max(o.Offset, start)
		}
		out.Offsets = append(out.Offsets, o)
	}
	return out
}
