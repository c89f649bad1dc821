package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/operator/console"
)

// withComparisons has the nodes read the waiting records. Scripts poll the structured output, so that does without.
func (c *mirrorReturnCmd) withComparisons(ctx context.Context, cl *console.Client, st status.ReturnStatus) status.ReturnStatus {
	if isStructured(c.Target) || len(situation.ReviewOf(&st).Waiting()) == 0 {
		return st
	}
	compared, err := cl.ReturnReview(ctx, c.Name)
	if err != nil { // the token may not read records
		return c.withCounts(ctx, cl, st)
	}
	return compared
}

// withCounts has the nodes count the waiting records, for which the status of a return in progress has only upper
// bounds. If that fails, the review's table is left out, and the findings still name the entries.
func (c *mirrorReturnCmd) withCounts(
	ctx context.Context, cl *console.Client, st status.ReturnStatus,
) status.ReturnStatus {
	if isStructured(c.Target) || st.Review == nil || st.Phase.HasEnded() {
		return st
	}
	counted, _ := cl.ReturnWaiting(ctx, c.Name)
	st.Review = counted.Review
	return st
}

const (
	// sampledTopics and briefSamples bound the samples that are shown without -o wide.
	sampledTopics = 4
	briefSamples  = 2
)

// writeComparisons describes each topic's waiting records.
func writeComparisons(w io.Writer, r *status.Review, isBrief bool) error {
	var out strings.Builder
	for i, t := range r.Topics {
		if t.Comparison == nil || isBrief && i >= previewRows {
			continue
		}
		out.WriteString("\n" + cmdenv.Wrap("", t.Topic+": "+t.Summary))
		for n, sample := range t.Comparison.Samples {
			if isBrief && (i >= sampledTopics || n >= briefSamples) {
				break
			}
			if n == 0 {
				out.WriteString("  Samples:\n")
			}
			fmt.Fprintf(&out, "  key      %s\n    waits  %s\n", cmdenv.Escape(sample.Key), cmdenv.Escape(sample.Value))
			if !sample.Unchanged {
				fmt.Fprintf(&out, "    newer  %s\n", cmdenv.Escape(cmp.Or(sample.Newer, "(unknown)")))
			}
		}
	}
	if out.Len() > 0 {
		out.WriteString("\n")
	}
	_, err := io.WriteString(w, out.String())
	return err
}

// decisions are the codes of the findings that a result leaves to the review, which has the facts for them.
var decisions = []string{"export", "deliver", "replay-waiting", "overtaken", "replay-overtaken", "purge"}

// withOneLaterStep ends a return's result with the wait for the standby, and what follows that.
func withOneLaterStep(notes []note.Note, st *status.ReturnStatus) []note.Note {
	review := situation.ReviewOf(st)
	wait := slices.IndexFunc(notes, func(n note.Note) bool { return n.Severity == note.Later && n.Code == "wait" })
	if wait < 0 || !note.Has(notes, "purge") {
		return notes
	}
	action, command := "remove the incident's entries from the vault", review.Waive
	if len(review.Entries) > 0 {
		action, command = "review the waiting records", "tidemark mirror return "+st.Mirror+" --status"
	}
	last := notes[wait].Asks("Wait until the standby is complete again, and "+action+".", append(notes[wait].Commands, command)...)
	notes = slices.DeleteFunc(notes, func(n note.Note) bool { return n.Code == last.Code || slices.Contains(decisions, n.Code) })
	return append(notes, last)
}
