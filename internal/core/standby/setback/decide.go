package setback

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/group"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// Key names a committed offset.
type Key struct {
	Group string `json:"group"`
	types.TopicPartition
}

// Change moves an offset. In a Reading, it is one that has advanced since a time.
type Change struct {
	Key
	From types.Offset `json:"from"`
	// To is the offset of that time. In a Reading it is -1 if the group had none, and First is then its first one.
	To       types.Offset `json:"to"`
	First    types.Offset `json:"first,omitempty"`
	Metadata string       `json:"metadata,omitempty"`
}

// Reading is one node's response to a Query.
type Reading struct {
	// Age is how long before the query's time the node had last read the offsets.
	Age types.Millis `json:"age"`
	// Known are the groups that had offsets then, sorted.
	Known   []string `json:"known,omitempty"`
	Changes []Change `json:"changes,omitempty"`
	// Undated are the offsets of which the node cannot tell whether they existed then.
	Undated []Key `json:"undated,omitempty"`
}

// Latest is the last offset that a node has read from the source.
type Latest struct {
	Key
	Offset   types.Offset `json:"offset"`
	Metadata string       `json:"metadata,omitempty"`
	// IsActive is set if the group committed at the source within restorepoint.MaxRewind of the last contact.
	IsActive bool `json:"active,omitempty"`
}

// Local is the offset that this cluster has for one of the source's, if its group has been in use here.
type Local struct {
	Key
	// Offset is -1 if there is none.
	Offset     types.Offset `json:"offset"`
	Metadata   string       `json:"metadata,omitempty"`
	HasMembers bool         `json:"members,omitempty"`
	// IsCopy is set if the offset is known to be the one that the mirror wrote last.
	IsCopy bool `json:"copy,omitempty"`
}

// Range is a log as a failover promotes it.
type Range struct {
	Start types.Offset `json:"s"`
	End   types.Offset `json:"e"`
	// EmptyUntil is about the last time at which the source had none of its records, or 0.
	EmptyUntil types.Millis `json:"empty,omitempty"`
}

// Evidence is what the nodes have reported.
type Evidence struct {
	// Readings has a list for each of the plan's queries. A node without a history of that time is missing from it.
	Readings [][]Reading
	// Latest covers Local and the undated offsets, and all others if a node lacks a reading.
	Latest []Latest
	Local  []Local
	// Exempt are the groups whose offsets follow from their transactions.
	Exempt map[string]bool
	// Logs lacks the partitions whose leaders have not responded.
	Logs map[types.TopicPartition]Range
	// Cutover has the topics whose offsets are left to a take-back, and the floors of the others.
	Cutover Cutover
}

// Setback moves groups to the offsets that count.
type Setback struct {
	// Causes are the stale partitions, which are complete up to At. That is 0 if it is unknown.
	Causes []Stale
	At     types.Millis
	// Changes are the offsets to write, in order. Those of a group with members can also stay or rise.
	Changes []Change
	// Undated are the groups that go back to a log start, because their earlier offsets are unknown.
	// Unplaced should do the same, in a log whose leader has not responded.
	Undated, Unplaced []string
	// New are the groups that go back to a first commit from after At.
	New []string
	// Local are the groups that lose what they have committed on this cluster, and Rejoining those with members here.
	Local, Rejoining []string
}

// Records counts what the groups read again.
func (s Setback) Records() (records int64) {
	for _, c := range s.Changes {
		records += int64(max(c.From-c.To, 0))
	}
	return records
}

// Add includes the setback of another mirror's groups.
func (s *Setback) Add(other Setback) {
	if len(other.Changes)+len(other.New)+len(other.Unplaced) == 0 {
		return
	}
	for _, cause := range other.Causes {
		if !slices.Contains(s.Causes, cause) {
			s.Causes = append(s.Causes, cause)
		}
	}
	s.At, s.Changes, s.New = staleSince(s.Causes), append(s.Changes, other.Changes...), append(s.New, other.New...)
	s.Undated, s.Unplaced = append(s.Undated, other.Undated...), append(s.Unplaced, other.Unplaced...)
}

// Decision has the two things that a failover can do.
type Decision struct {
	// Safe leaves no group ahead of its output. Brief is the part of that which rereads at most restorepoint.MaxRewind.
	Safe, Brief Setback
}

// NeedsChoice reports whether being safe costs more than a failover may decide on by itself.
func (d Decision) NeedsChoice() bool { return d.Safe.Records() > d.Brief.Records() }

// Decide returns the offsets that count.
func (p Plan) Decide(e Evidence) Decision {
	safe, brief := newDraft(e, p.Stale()), newDraft(e, p.Recent)
	if len(safe.Causes) > 0 {
		safe.goBack(newest(e.Readings[0]))
		safe.restartUndated(newest(e.Readings[0]))
	}
	if len(p.Recent) > 0 {
		readings := newest(e.Readings[len(e.Readings)-1])
		isInLongGap := len(readings) > 0 && readings[0].Age > max(restorepoint.Margin, restorepoint.MaxRewind-(p.ReadAt-brief.At))
		if !isInLongGap {
			brief.goBack(readings)
		}
	}
	for _, l := range e.Local {
		latest, isKnown := safe.latest[l.Key]
		if !isKnown || e.Exempt[l.Group] || safe.isPending(l.Key) {
			continue
		}
		safe.takeOver(l, latest)
		if l.Offset <= latest.Offset || latest.IsActive {
			brief.takeOver(l, latest)
		}
	}
	return Decision{Safe: safe.finish(), Brief: brief.finish()}
}

// newest leaves out the nodes that were down or cut off from the source at the time, and sorts the others by age.
func newest(readings []Reading) []Reading {
	sorted := slices.SortedFunc(slices.Values(readings), func(a, b Reading) int { return cmp.Compare(a.Age, b.Age) })
	if len(sorted) == 0 {
		return nil
	}
	limit := sorted[0].Age + restorepoint.Margin
	return slices.DeleteFunc(sorted, func(r Reading) bool { return r.Age > limit })
}

// draft is a Setback in the making.
type draft struct {
	Setback
	evidence Evidence
	latest   map[Key]Latest
	changes  map[Key]Change
}

func newDraft(e Evidence, causes []Stale) *draft {
	d := &draft{Setback: Setback{Causes: causes}, evidence: e, latest: map[Key]Latest{}, changes: map[Key]Change{}}
	if len(causes) > 0 {
		d.At = staleSince(causes)
	}
	for _, l := range e.Latest { // a node may have been down
		best, isListed := d.latest[l.Key]
		if !isListed || l.Offset > best.Offset || l.Offset == best.Offset && l.IsActive {
			d.latest[l.Key] = l
		}
	}
	return d
}

func (d *draft) isPending(key Key) bool {
	_, found := d.evidence.Cutover.Pending[key.Topic]
	return found
}

// counts leaves out the exempt groups, and what a node says about a group that only other nodes had read.
func (d *draft) counts(name string, r Reading, all []Reading) bool {
	knows := func(r Reading) bool {
		_, found := slices.BinarySearch(r.Known, name)
		return found
	}
	return !d.evidence.Exempt[name] && (knows(r) || !slices.ContainsFunc(all, knows))
}

// goBack takes the offsets of the readings. Each was read before their time, so the highest is safe.
func (d *draft) goBack(readings []Reading) {
	merged := map[Key]Change{}
	for _, r := range readings {
		for _, c := range r.Changes {
			best, isListed := merged[c.Key]
			isBetter := !isListed || c.To > best.To || c.To == best.To && c.First < best.First
			if isBetter && d.counts(c.Group, r, readings) {
				merged[c.Key] = c
			}
		}
	}
	for _, c := range merged {
		// Kafka does not record where a group began, so it goes back no further than is known to be its own.
		// All records of a log that was still empty are newer than the time.
		log, isKnown := d.evidence.Logs[c.TopicPartition]
		wasEmpty := isKnown && log.EmptyUntil >= d.At
		if _, hasFloor := d.evidence.Cutover.Floors[c.Key]; c.To < 0 && !wasEmpty && !hasFloor {
			c.To = c.First
			if c.First > log.Start {
				d.New = append(d.New, c.Group)
			}
		}
		d.lower(c)
	}
}

// restartUndated sends the offsets whose past is unknown to the log start.
func (d *draft) restartUndated(readings []Reading) {
	var undated []Key
	if len(readings) == 0 {
		undated = slices.Collect(maps.Keys(d.latest))
	}
	for _, r := range readings {
		undated = append(undated, slices.DeleteFunc(slices.Clone(r.Undated), func(key Key) bool {
			return !d.counts(key.Group, r, readings)
		})...)
	}
	for _, key := range undated {
		_, isDecided := d.changes[key]
		if isDecided || d.evidence.Exempt[key.Group] || d.isPending(key) {
			continue
		}
		if _, isKnown := d.evidence.Logs[key.TopicPartition]; !isKnown {
			d.Unplaced = append(d.Unplaced, key.Group)
			continue
		}
		d.lower(Change{Key: key, From: d.latest[key].Offset, To: types.NoOffset, Metadata: d.latest[key].Metadata})
		_, hasFloor := d.evidence.Cutover.Floors[key]
		if _, goesBack := d.changes[key]; goesBack && !hasFloor {
			d.Undated = append(d.Undated, key.Group)
		}
	}
}

// lower adds a change, unless the promotion lowers the offset as far.
func (d *draft) lower(c Change) {
	if d.isPending(c.Key) {
		return
	}
	if log, isKnown := d.evidence.Logs[c.TopicPartition]; isKnown {
		c.From = min(c.From, log.End)
	}
	c = d.withinLog(c)
	if c.To < c.From {
		d.changes[c.Key] = c
	}
}

// withinLog keeps a consumer from resetting its position, perhaps to the end.
func (d *draft) withinLog(c Change) Change {
	to := c.To
	if floor, exists := d.evidence.Cutover.Floors[c.Key]; exists {
		to = max(to, floor)
	}
	if log, isKnown := d.evidence.Logs[c.TopicPartition]; isKnown {
		to = min(max(to, log.Start), log.End)
	}
	if c.Metadata != group.ShareStart {
		c.Metadata = group.MetadataAt(c.Metadata, c.To, to)
	}
	c.To, c.First = to, 0
	return c
}

// takeOver gives a group that has been in use here the source's offset. What it has read here proves no output, because
// mirrored topics reject writes. It keeps a lower offset that may be its own.
func (d *draft) takeOver(l Local, latest Latest) {
	c, goesBack := d.changes[l.Key]
	if !goesBack {
		c = d.withinLog(Change{Key: l.Key, To: latest.Offset, Metadata: latest.Metadata})
	}
	c.From = l.Offset
	if l.Offset >= 0 && l.Offset < c.To && !l.IsCopy {
		c.To, c.Metadata = l.Offset, l.Metadata
	}
	if l.Offset > latest.Offset {
		d.Local = append(d.Local, l.Group)
	}
	if l.HasMembers {
		d.Rejoining = append(d.Rejoining, l.Group)
	}
	if l.HasMembers || c.To < c.From {
		d.changes[l.Key] = c
	}
}

func (d *draft) finish() Setback {
	d.Changes = slices.SortedFunc(maps.Values(d.changes), func(a, b Change) int {
		return cmp.Or(strings.Compare(a.Group, b.Group), strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	for _, names := range []*[]string{&d.Undated, &d.Unplaced, &d.New, &d.Local, &d.Rejoining} {
		slices.Sort(*names)
		*names = slices.Compact(*names)
	}
	return d.Setback
}
