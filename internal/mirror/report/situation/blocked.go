package situation

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// previewShown is for how long a preview that was not blocked is the basis of the next step.
const previewShown = types.Millis(60 * 60 * 1000)

// withPreview reports the newest preview of a return or a restore at the source, unless such an operation or a
// truncation has begun since.
func (f Facts) withPreview(s *status.Situation) {
	var p status.LastPreview
	for _, n := range f.Nodes {
		if n.Preview != nil && n.Preview.At > p.At {
			p = *n.Preview
		}
	}
	overtaken := inProgress(f.SourceRestore) || f.RestoredAt > p.At || f.Return != nil && f.Return.StartedAt > p.At
	isLater := func(b meta.TruncatedBroker) bool { return b.At > p.At }
	wasTruncated := f.Truncation != nil && slices.ContainsFunc(f.Truncation.Brokers, isLater)
	if p.At == 0 || overtaken || wasTruncated {
		return
	}
	operation := opReturn
	if p.Restore {
		operation = opRestore
	}
	if p.Blockers == 0 {
		if s.Suggested == opReturn && !p.Restore && len(s.Outages) == 0 && f.Now-p.At < previewShown {
			s.Next = fmt.Sprintf("The return was previewed %s ago. Continue with the commands that "+
				"the preview printed, or preview it again.", span(f.Now-p.At))
		}
		return
	}
	s.Causes = append(s.Causes, status.Cause{Level: verdict.Warn, Subject: operation,
		Detail: sentences(fmt.Sprintf("blocked when it was previewed %s ago: %s", span(f.Now-p.At), p.Blocker), when(p.Blockers > 1, "The preview lists %d more.", p.Blockers-1))})
	if s.Suggested == operation {
		s.Next = fmt.Sprintf("The %s is blocked. Fix the cause below, and preview it again.", operation)
	}
}
