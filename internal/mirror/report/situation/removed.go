package situation

import (
	"fmt"
	"slices"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/status"
)

// Removed says which records of a restore wait for their replay, and gives the command. Both are empty if none does.
func Removed(r *status.ReturnStatus) (left, command string) {
	if r == nil || len(r.Unrecovered) == 0 {
		return "", ""
	}
	return fmt.Sprintf("The records that %s got after the restored time are only in the vault.", topicsOf(r.Unrecovered)),
		replayCommand(r, "--restore", "")
}

// RestoreSteps says how to bring back the good records that a restore has removed.
func RestoreSteps(r *status.ReturnStatus) (notes []note.Note) {
	if left, command := Removed(r); left != "" {
		const exclude = "To leave bad records out, add --exclude-time, --exclude-producer, --exclude-offsets or --exclude-file."
		export := "tidemark vault export --restore " + r.Mirror
		notes = slices.Concat([]note.Note{note.Loss.Of("in-vault").Says("%s", left)},
			note.After.Of("export").Asks("List those records.", export).For(fmt.Sprintf("%s List them with `%s`.", left, export)),
			note.After.Of("replay").Asks("Before the producers start, replay them. "+exclude, command).
				For(fmt.Sprintf("Before the producers start, replay them with `%s`. %s", command, exclude)))
	}
	unsearched := when(r.Unsearched != "", "Some of the restore's vault entries cannot be found now: %s.", r.Unsearched)
	return slices.Concat(notes, note.Warning.Of("unsearched").For(unsearched),
		note.Warning.Of("not-replayed").For(RestoreLeftOut(r)...))
}

// RestoreLeftOut names what the replay of a restore leaves out by itself.
func RestoreLeftOut(r *status.ReturnStatus) (lines []string) {
	add := func(tails []status.SavedTail, format string) {
		if len(tails) > 0 {
			lines = append(lines, fmt.Sprintf(format, topicsOf(tails)))
		}
	}
	add(r.Rewritten, "The replay leaves out the exactly-once output in %s. Purge its vault entries once you have checked "+
		"that the applications have written it again.")
	add(r.Withheld,
		"The newer records of %s are only in the vault, but a replay might double the output of exactly-once applications. "+
			"The command vault replay --restore leaves them out, unless --only names their topic. "+
			"Their transactions also need --with-output.")
	add(r.ToReview, "The vault also has records of %s from before the restored time or offsets, which the replay leaves out. "+
		"`tidemark vault list` shows their entries.")
	return lines
}
