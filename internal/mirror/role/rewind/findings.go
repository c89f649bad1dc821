package rewind

import (
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// The codes of the findings.
const (
	FindingSetBack = "groups-set-back"
	FindingAhead   = "groups-ahead"
)

func findings(scope Scope, d setback.Decision, o outcome, isDone bool) (notes []note.Note) {
	verb, unchanged := "will be", map[string]bool{}
	if isDone {
		verb = "were"
	}
	for _, name := range slices.Concat(o.InUse, o.Failed) {
		unchanged[name] = true
	}
	for _, back := range d.Setbacks {
		var groups, elsewhere []string
		var records int64
		for _, c := range back.Changes {
			switch {
			case unchanged[c.Group]:
			case host.Selects(scope.Topics, c.Topic):
				groups, records = append(groups, c.Group), records+int64(c.From-c.To)
			default:
				elsewhere = append(elsewhere, c.Group)
			}
		}
		notes = appendAbout(notes, note.Warning.Of(FindingSetBack), groups, fmt.Sprintf(
			"Records written after %s may be missing in %s, so these groups %s set back by up to %s, to write them again",
			status.TimeText(back.At), phrase.Names(namesOf(back.Causes)), verb, phrase.Count(records, "record")))
		notes = appendAbout(notes, note.Warning.Of(FindingSetBack),
			slices.DeleteFunc(slices.Clone(back.Restarted), func(name string) bool { return unchanged[name] }),
			"These groups start at the log start where they had no offset at that time")
		notes = appendAbout(notes, note.Notice.Of(FindingSetBack), elsewhere, "On topics that stay mirrored, these groups "+
			verb+" set back until the mirror reads their offsets again")
	}
	ahead := note.Loss.Of(FindingAhead)
	staysMirrored := func(p setback.Stale) bool { return !host.Selects(scope.Topics, p.Topic) }
	skipped := slices.DeleteFunc(slices.Clone(d.Skipped), staysMirrored)
	notes = appendAbout(notes, ahead, namesOf(skipped), "These partitions may be behind the groups' offsets by more "+
		"than a failover can undo, so applications will not write their missing records again")
	const skips = "These groups may be ahead of their output, because "
	notes = appendAbout(notes, ahead, d.Unknown, skips+"the history lacks their earlier offsets")
	notes = appendAbout(notes, ahead, o.InUse, skips+"they have members here and were not set back")
	return appendAbout(notes, ahead, o.Failed, skips+"no coordinator could set them back")
}

func appendAbout(notes []note.Note, n note.Note, subjects []string, text string) []note.Note {
	if len(subjects) == 0 {
		return notes
	}
	subjects = slices.Compact(slices.Sorted(slices.Values(subjects)))
	return append(notes, n.Says("%s", text).About(subjects...).For(text+": "+phrase.Names(subjects)+".")...)
}

func namesOf(partitions []setback.Stale) (names []string) {
	for _, p := range partitions {
		names = append(names, p.TopicPartition.String())
	}
	return names
}
