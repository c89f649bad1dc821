package readiness

import (
	"slices"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

// A check waits up to TransientWait for a transient state to end, and reads the status every TransientPoll.
const (
	TransientWait = 3 * time.Second
	TransientPoll = 200 * time.Millisecond
)

// IsTransient reports whether the source responds and a partition is about to be fetched: it has
// just been created, or the broker that led it at the source has just stopped.
func IsTransient(st *status.Status) bool {
	if st.State != status.StateRunning || st.FailingMs > 0 {
		return false
	}
	awaitsFetch := func(n verdict.Note) bool { return n.Kind == verdict.Unproven && n.Level == verdict.Pass }
	if st.Verdict != nil && slices.ContainsFunc(st.Verdict.Notes, awaitsFetch) {
		return true
	}
	return slices.ContainsFunc(st.Partitions, func(p status.PartitionStatus) bool {
		if p.Promotion != nil || p.State == meta.MirrorFailed {
			return false
		}
		reason, _ := core.ReasonOf(p.Reason)
		unfetched := p.Loss == nil || !p.Loss.Known
		return unfetched || reason == core.SourceUnreachable
	})
}
