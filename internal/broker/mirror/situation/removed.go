package situation

import (
	"fmt"

	"tidemark/internal/broker/mirror/status"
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
func RestoreSteps(r *status.ReturnStatus) (lines []string) {
	if left, command := Removed(r); left != "" {
		lines = append(lines, fmt.Sprintf("%s List them with `tidemark vault export --restore %s`.", left, r.Mirror),
			fmt.Sprintf("Before the producers start, replay them with `%s`. To leave bad records out, add --exclude-time, "+
				"--exclude-producer, --exclude-offsets or --exclude-file.", command))
	}
	if r.Unsearched != "" {
		lines = append(lines, "Some of the restore's vault entries cannot be found now: "+r.Unsearched+".")
	}
	return append(lines, RestoreLeftOut(r)...)
}

// RestoreLeftOut names what the replay of a restore leaves out by itself.
func RestoreLeftOut(r *status.ReturnStatus) (lines []string) {
	add := func(tails []status.SavedTail, format string) {
		if len(tails) > 0 {
			lines = append(lines, fmt.Sprintf(format, topicsOf(tails)))
		}
	}
	add(r.Rewritten, "Do not replay the vault entries of %s: exactly-once applications write that output again.")
	add(r.Withheld, "The newer records of %s are only in the vault, but a replay might double the output of exactly-once applications. "+
		"The command vault replay --restore leaves them out, unless --only names their topic.")
	add(r.ToReview, "The vault also has records of %s from before the restored time or offsets, which the replay leaves out. "+
		"`tidemark vault list` shows their entries.")
	return lines
}
