package findings

import (
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
)

// waitsPrefix begins the code of a stored finding that says why the tails of its subjects need a review.
const waitsPrefix = "waits-"

// RecordWaiting stores why topics' tails need a review.
func RecordWaiting(r *meta.Return, reason string, topics ...string) {
	Record(r, note.Detail.Of(waitsPrefix+reason).About(topics...))
}

// Waiting returns those reasons by topic.
func Waiting(r *meta.Return) map[string]string {
	reasons := map[string]string{}
	for _, f := range r.Findings {
		if reason, found := strings.CutPrefix(f.Code, waitsPrefix); found {
			for _, topic := range f.Subjects {
				reasons[topic] = reason
			}
		}
	}
	return reasons
}
