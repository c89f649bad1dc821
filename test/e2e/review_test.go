package e2e

import (
	"strings"
	"testing"

	reports "tidemark/internal/mirror/status"
)

// review returns the result's review, or nil.
func (o *outage) review() *reports.Review {
	var st reports.ReturnStatus
	o.op.json(&st, "mirror", "return", "m", "--status")
	return st.Review
}

func TestOneReviewEndsAnIncident(t *testing.T) {
	t.Parallel()
	for decision, want := range map[string]string{
		"waive": "a=0 own-b=1 own-c=1",
		"write": "a=0 own-b=1 own-c=1 derived-b=1 derived-c=1",
	} {
		t.Run(decision, func(t *testing.T) {
			t.Parallel()
			o := newOutage(t, nil, "a=0")
			o.mixedTail()
			preview := strings.Join(strings.Fields(o.returnAsRecommended()), " ")
			requireText(t, preview, "grace period")
			result, _ := o.op.run("mirror", "return", "m", "--status")
			requireText(t, strings.Join(strings.Fields(result), " "), "WAITING WHY out 2 2 exactly-once output t 2 0")
			run := func(command string, more ...string) string {
				requireText(t, result, command)
				out, _ := o.op.run(append(strings.Fields(command)[1:], more...)...)
				return out
			}
			review := o.review()
			if shown := run(review.Show); strings.Count(shown, "\n") != 2 || strings.Count(shown, "derived-") != 2 {
				t.Errorf("the waiting records are:\n%s", shown)
			}
			o.op.run("mirror", "wait", "m")
			o.op.run("vault", "purge", "--replayed", "--yes") // it must spare what waits
			run(review.Write, "--yes")                        // as it is printed, it writes no output
			if decision == "write" {
				run(review.Write, "--with-output", "--yes")
				run(review.Write, "--with-output", "--yes")
				o.op.run("mirror", "wait", "m")
			}
			run(review.Waive, "--yes")
			if got := strings.Join(readPairs(t, o.src, "out", 0), " "); got != want {
				t.Errorf("the output has %s", got)
			}
			if left, _ := o.standby.Vault().List(); len(left) > 0 || o.review() != nil {
				t.Errorf("the vault has %+v, and the review is %+v", left, o.review())
			}
		})
	}
}
