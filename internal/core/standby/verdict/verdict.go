package verdict

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
)

// State is the completeness of a standby.
type State string

// The states.
const (
	Complete   State = "complete"
	Incomplete State = "incomplete"
	Unknown    State = "unknown"
)

// Verdict says whether the standby holds everything in its mirror's scope.
type Verdict struct {
	State State `json:"state"`
	// AsOf is the time of the oldest evidence; -1 if some of it was never gathered.
	AsOf types.Millis `json:"asOf"`
	// At is the moment that was assessed, on the clock that dates the evidence: now, or the failover.
	At types.Millis `json:"at,omitempty"`
	// Notes say what is missing, what is unknown and what was left out by choice.
	Notes []Note `json:"notes"`
}

// Evidence is everything known about one mirror.
type Evidence struct {
	Mirror string
	// At is the moment to assess: now, or the failover.
	At types.Millis
	// FailedOver is set once the whole mirror has been promoted.
	FailedOver bool
	// RPO is for how long a record may be missing before the readiness check fails.
	RPO types.Millis
	// MaxAge is for how long a partition's offsets at the source count as current.
	MaxAge     types.Millis
	Partitions []Partition
	// Kept counts the other partitions, whose topics the source has deleted.
	Kept int
	// Changing counts those whose topics it has just created, deleted or recreated. A note covers them.
	Changing int
	Syncs    []Sync
	Readings []Reading
	Notes    []Note
	// Accepted are the ids of the findings that the operator has accepted.
	Accepted []string
}

// Sync is the last result of copying topics, settings or groups, on one node.
type Sync struct {
	Area Area
	// LastSuccess is 0 if there was none; it counts as current for MaxAge.
	LastSuccess, MaxAge types.Millis
	// Began is when that round began, so it may have missed later changes.
	Began types.Millis
	Error string
	// Retrying is set if the source responds and the error may end by itself, as when one of its brokers restarts.
	Retrying bool
}

// Assess returns the verdict and the readiness check that includes it.
func Assess(e Evidence) Check {
	notes, asOf := e.data()
	for _, area := range []Area{Topics, Settings, Groups} {
		note, at := e.sync(area)
		notes, asOf = append(notes, note...), min(asOf, at)
	}
	unread, readAt := e.readings()
	asOf = min(asOf, readAt)
	seen := map[Note]bool{} // several nodes report the same
	for _, n := range slices.Concat(e.Notes, unread) {
		if n.Kind == "" && n.Level == Fail && slices.Contains([]Area{Data, Topics, Settings, Groups}, n.Area) {
			n.Kind = Missing
		}
		if !seen[n] {
			seen[n], notes = true, append(notes, n)
		}
	}
	slices.SortStableFunc(notes, func(a, b Note) int { return cmp.Compare(b.Level.Severity(), a.Level.Severity()) })
	v := Verdict{State: Complete, AsOf: asOf, At: e.At, Notes: []Note{}}
	for _, n := range notes {
		switch {
		case n.Kind == "":
			continue
		case n.Kind == Missing || n.Kind == Lagging:
			v.State = Incomplete
		case n.Kind != Chosen && v.State == Complete:
			v.State = Unknown
		}
		v.Notes = append(v.Notes, n)
	}
	return newCheck(e, v, notes)
}

// sync assesses one area by its worst node, and returns when its oldest successful round began.
func (e Evidence) sync(area Area) ([]Note, types.Millis) {
	asOf, why, found := e.At, "", false
	retrying := ""
	for _, s := range e.Syncs {
		if s.Area != area {
			continue
		}
		found, asOf = true, min(asOf, cmp.Or(s.Began, s.LastSuccess))
		if s.Error != "" && s.Retrying && e.At-cmp.Or(s.Began, s.LastSuccess) <= e.RPO {
			retrying = "the last sync failed, and is being retried: " + phrase.Brief(s.Error)
		} else if s.Error != "" {
			why = "the last sync failed: " + phrase.Brief(s.Error)
		} else if s.LastSuccess > 0 && e.At-s.LastSuccess > s.MaxAge {
			why = cmp.Or(why, "the last sync is "+phrase.Span(e.At-s.LastSuccess)+" old")
		}
	}
	if !found || asOf <= 0 {
		asOf, why = types.NoTimestamp, cmp.Or(why, "no sync has succeeded since the node started")
	}
	fix := "tidemark mirror describe " + e.Mirror
	if why == "" && retrying != "" {
		return []Note{{Area: area, Level: Warn, Kind: Unproven, Detail: retrying, Fix: fix}}, asOf
	}
	if why == "" {
		return []Note{{Area: area, Level: Pass, Detail: fmt.Sprintf("synced %s ago", phrase.Span(e.At-asOf))}}, asOf
	}
	return []Note{{Area: area, Level: Fail, Kind: Unproven, Detail: why, Fix: fix}}, asOf
}

// Blocker returns the first note that keeps a copy from counting as caught up or verified.
// Lag is for the caller to bound, and hidden topics are beyond any amount of waiting.
func (v *Verdict) Blocker() (Note, bool) {
	if v != nil {
		for _, n := range v.Notes {
			if n.Kind == Missing || n.Kind == Unproven {
				return n, true
			}
		}
	}
	return Note{}, false
}
