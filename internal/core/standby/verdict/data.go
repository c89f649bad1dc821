package verdict

import (
	"cmp"
	"fmt"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
)

// Partition is what a partition's leader knows about both ends of its log.
type Partition struct {
	Name string
	// Unavailable says why the partition cannot serve here; Doubt why its source's offsets
	// are unknown or its log is not known to agree with them.
	Unavailable, Doubt string
	// Moving is set if the doubt is only that the partition's leader at the source is being looked up.
	Moving bool
	// Recreated is set if the source has a new topic of this name, which is not copied.
	Recreated bool
	// Unchecked is set if the log may have missed tombstones or transaction markers.
	Unchecked bool
	// Damaged counts the offsets that the disk has destroyed.
	Damaged int64
	// SeenAt is when the source's offsets were last confirmed, -1 if never; Age is how long
	// that was before the assessment, or before the partition's failover.
	SeenAt, Age types.Millis
	// Behind counts the source's offsets above the log end, and BehindMs bounds their age; -1 if nothing does.
	Behind   int64
	BehindMs types.Millis
	// BelowStart counts the source's offsets below the log start; Omitted counts those left
	// out there by a chosen start position or retention instead.
	BelowStart, Omitted int64
	// PendingDeletion counts the offsets that the source has deleted and that are about to be deleted here.
	PendingDeletion int64
}

// IsDated reports whether the partition follows its source, and the age of anything that it lacks is known.
func (p Partition) IsDated() bool {
	return p.Unavailable == "" && p.Doubt == "" && !p.Recreated && p.SeenAt >= 0 && p.BehindMs >= 0
}

// tally collects the partitions that share one finding.
type tally struct {
	names   []string
	records int64
	why     string // the first one's
	// explained is set if each partition's status shows the finding.
	explained bool
}

func (t *tally) add(applies bool, name string, records int64, why string) {
	if applies {
		t.names, t.records, t.why = append(t.names, name), t.records+records, cmp.Or(t.why, phrase.Brief(why))
	}
}

// data assesses the partitions, and returns the time of the oldest evidence.
func (e Evidence) data() (notes []Note, asOf types.Millis) {
	var below, omitted, damaged tally
	explained := tally{explained: true}
	unavailable, recreated, behind, deleting, doubted, unchecked, stale := explained, explained, explained, explained, explained, explained, explained
	moving := explained
	undated := explained
	var lag, age types.Millis
	asOf = e.At
	for _, p := range e.Partitions {
		serves := p.Unavailable == "" && !p.Recreated
		if p.SeenAt < 0 {
			p.Doubt = cmp.Or(p.Doubt, "nothing has been fetched from the source")
		}
		unavailable.add(p.Unavailable != "", p.Name, 0, p.Unavailable)
		recreated.add(p.Recreated, p.Name, 0, "")
		damaged.add(p.Damaged > 0, p.Name, p.Damaged, "")
		below.add(p.BelowStart > 0, p.Name, p.BelowStart, "")
		undated.add(p.Behind > 0 && p.BehindMs < 0, p.Name, p.Behind, "")
		behind.add(p.Behind > 0 && p.BehindMs >= 0, p.Name, p.Behind, "")
		deleting.add(p.PendingDeletion > 0, p.Name, p.PendingDeletion, "")
		justMoved := p.Moving && p.SeenAt >= 0 && p.Age <= min(e.MaxAge, e.RPO)
		moving.add(serves && justMoved, p.Name, 0, p.Doubt)
		doubted.add(serves && p.Doubt != "" && !justMoved, p.Name, 0, p.Doubt)
		unchecked.add(serves && p.Unchecked, p.Name, 0, "")
		stale.add(serves && p.Doubt == "" && p.Age > e.MaxAge, p.Name, 0, "")
		omitted.add(p.Omitted > 0, p.Name, p.Omitted, "")
		asOf, lag, age = min(asOf, p.SeenAt), max(lag, p.BehindMs), max(age, p.Age)
	}
	say := func(t tally, level Level, kind Kind, fix, format string, args ...any) {
		if len(t.names) > 0 {
			notes = append(notes, Note{Area: Data, Level: level, Kind: kind, Detail: phrase.Names(t.names) + ": " + fmt.Sprintf(format, args...), Fix: fix, Summary: t.explained})
		}
	}
	status, lagLevel := "tidemark mirror status "+e.Mirror, Pass
	if lag > e.RPO {
		lagLevel = Fail
	}
	say(unavailable, Fail, Missing, "tidemark cluster status", "unavailable here: %s", unavailable.why)
	say(recreated, Fail, Missing, status, "the source recreated the topic, and the new one is not mirrored")
	say(damaged, Fail, Missing, "see Damaged records in docs/troubleshooting.md",
		"up to %s damaged on disk and not copied again yet", phrase.Count(damaged.records, "record"))
	say(below, Fail, Missing, "tidemark mirror refetch "+e.Mirror, "the source has up to %s below the log start here", phrase.Count(below.records, "record"))
	say(behind, lagLevel, Lagging, status, "up to %s behind, for %s (RPO %s)", phrase.Count(behind.records, "record"), phrase.Span(lag), phrase.Span(e.RPO))
	say(undated, Fail, Lagging, status, "up to %s behind, of unknown age (RPO %s)", phrase.Count(undated.records,
		"record"), phrase.Span(e.RPO))
	say(deleting, Pass, Lagging, status, "up to %s deleted at the source and not yet here", phrase.Count(deleting.records, "record"))
	say(doubted, Fail, Unproven, status, "%s", doubted.why)
	say(moving, Warn, Unproven, status, "%s", moving.why)
	say(unchecked, Fail, Unproven, status, "may hold deleted keys or aborted records, because the source compacted offsets before they were mirrored; not compared with the source since")
	say(stale, Fail, Unproven, status, "the source's offsets are up to %s old; later writes cannot be counted", phrase.Span(age))
	say(omitted, Warn, Chosen, "", "up to %s left out by the chosen start position or retention", phrase.Count(omitted.records, "older record"))
	if len(e.Partitions) == 0 && e.Changing > 0 {
		return nil, asOf
	}
	if len(e.Partitions) == 0 && e.Kept > 0 {
		return []Note{{Area: Data, Level: Pass, Detail: "the source has deleted every mirrored topic"}}, asOf
	}
	if len(e.Partitions) == 0 {
		return []Note{{Area: Data, Level: Fail, Kind: Unproven, Detail: "no partition is mirrored", Fix: "tidemark mirror describe " + e.Mirror}}, types.NoTimestamp
	}
	if len(notes) == 0 {
		notes = []Note{{Area: Data, Level: Pass, Detail: fmt.Sprintf("%s caught up as of %s ago (RPO %s)", phrase.Count(len(e.Partitions), "partition"), phrase.Span(age), phrase.Span(e.RPO))}}
	}
	return notes, asOf
}
