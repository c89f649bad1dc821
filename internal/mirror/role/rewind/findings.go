package rewind

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// The codes of the findings.
const (
	FindingSetBack = "groups-set-back"
	FindingNew     = "groups-new"
	FindingAhead   = "groups-ahead"
	findingRejoin  = "groups-rejoin"
)

// IsFinding reports whether a note comes from a preview of this package.
func IsFinding(n note.Note) bool {
	return slices.Contains([]string{FindingSetBack, FindingNew, FindingAhead, findingRejoin, status.FindingGroupsChoice}, n.Code)
}

// findings describes the setback that the scope has chosen. failed are the groups that no coordinator has moved.
func findings(scope Scope, d setback.Decision, failed []string, isDone bool) (notes []note.Note) {
	verb, back := "will be", scope.chosen(d)
	if isDone {
		verb = "were"
	}
	var groups, elsewhere []string
	var records int64
	for _, c := range back.Changes {
		switch {
		case c.To >= c.From || slices.Contains(failed, c.Group):
		case host.Selects(scope.Topics, c.Topic):
			groups, records = append(groups, c.Group), records+int64(c.From-c.To)
		default:
			elsewhere = append(elsewhere, c.Group)
		}
	}
	setBack, ahead := note.Warning.Of(FindingSetBack), note.Loss.Of(FindingAhead)
	notes = appendAbout(notes, setBack, groups, fmt.Sprintf("%s, so these groups %s set back by up to %s, to write them again",
		cause(back), verb, phrase.Count(records, "record")))
	notes = appendAbout(notes, note.Warning.Of(FindingNew), back.New, "These groups are newer than "+status.TimeText(back.At)+
		", and go back no further than their first commit. If one has processed records before that, reset it to where it began")
	notes = appendAbout(notes, note.Notice.Of(findingRejoin), back.Rejoining,
		"These groups have members here, which join again and continue from the offsets of the failover")
	notes = appendAbout(notes, note.Notice.Of(FindingSetBack), elsewhere, "On topics that stay mirrored, these groups "+
		verb+" set back until the mirror reads their offsets again")
	if d.NeedsChoice() && scope.GroupsAhead == status.GroupsSkip {
		notes = appendAbout(notes, ahead, furtherBack(d), fmt.Sprintf("%s, and these groups do not write them again for up to %s",
			cause(d.Safe), phrase.Count(d.Safe.Records()-d.Brief.Records(), "input record")))
	}
	const skips = "These groups may be ahead of their output, because "
	notes = appendAbout(notes, ahead, d.Safe.Unplaced, skips+"their earlier offsets are unknown and a partition has no leader")
	return appendAbout(notes, ahead, failed, skips+"no coordinator could set them back")
}

// choiceFindings gives the price of each choice, with its command.
func choiceFindings(scope Scope, d setback.Decision) []note.Note {
	command := func(choice status.GroupsAhead) string {
		words := slices.Concat([]string{"tidemark", "mirror", "failover", scope.Mirror}, scope.Flags)
		for _, topic := range scope.Topics {
			words = append(words, "--topic="+topic)
		}
		words = append(words, "--groups-ahead", string(choice))
		for i, word := range words {
			words[i] = source.ShellWord(word)
		}
		return strings.Join(words, " ")
	}
	reread := "Either set the groups back, so that they reread up to " + phrase.Count(d.Safe.Records(), "record") +
		" and repeat that work."
	if len(d.Safe.Undated) > 0 {
		reread += " The earlier offsets of " + phrase.Names(d.Safe.Undated) + " are unknown, so they go to the log start."
	}
	skip := "Or leave them ahead, so that the output of up to " + phrase.Count(d.Safe.Records()-d.Brief.Records(), "input record") +
		" can stay missing."
	choice := note.Fix.Of(status.FindingGroupsChoice)
	return slices.Concat(
		appendAbout(nil, note.Blocker.Of(status.FindingGroupsChoice), furtherBack(d),
			cause(d.Safe)+". To write them again, these groups may have to reread more than a minute"),
		choice.Asks(reread, command(status.GroupsReread)).For(reread), choice.Asks(skip, command(status.GroupsSkip)).For(skip))
}

// cause says which records may be missing.
func cause(back setback.Setback) string {
	var names, causes []string
	for _, p := range back.Causes {
		names = append(names, p.TopicPartition.String())
	}
	if back.At > 0 {
		causes = append(causes, fmt.Sprintf("Records written after %s may be missing in %s", status.TimeText(back.At), phrase.Names(names)))
	} else if len(names) > 0 {
		causes = append(causes, "Records of any age may be missing in "+phrase.Names(names))
	}
	if len(back.Local) > 0 || len(causes) == 0 {
		causes = append(causes, "Results may be missing for what was committed on this cluster while it rejected writes")
	}
	return strings.Join(causes, ". ")
}

// furtherBack returns the groups that only the safe setback moves far enough.
func furtherBack(d setback.Decision) (groups []string) {
	brief := map[setback.Key]setback.Change{}
	for _, c := range d.Brief.Changes {
		brief[c.Key] = c
	}
	for _, c := range d.Safe.Changes {
		if other, moves := brief[c.Key]; c.To < c.From && (!moves || c.To < other.To) {
			groups = append(groups, c.Group)
		}
	}
	return groups
}

func appendAbout(notes []note.Note, n note.Note, subjects []string, text string) []note.Note {
	if len(subjects) == 0 {
		return notes
	}
	subjects = slices.Compact(slices.Sorted(slices.Values(subjects)))
	return append(notes, n.Says("%s", text).About(subjects...).For(text+": "+phrase.Names(subjects)+".")...)
}
