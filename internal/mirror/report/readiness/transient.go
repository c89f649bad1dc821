package readiness

import (
	"slices"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

// TransientPoll is how often a check reads the status while it waits for a transient state to end.
const TransientPoll = 200 * time.Millisecond

// How long a check waits for a partition's next fetch, and for the first read of anything else that a failover uses.
const (
	fetchWait     = 3 * time.Second
	firstReadWait = 10 * time.Second
)

// TransientWait returns how long a check should wait for a status to change by itself. It is 0 unless the source responds.
func TransientWait(st *status.Status) time.Duration {
	if st.State != status.StateRunning || st.FailingMs > 0 {
		return 0
	}
	var wait time.Duration
	if awaitsFetch(st) {
		wait = fetchWait
	}
	if st.Verdict == nil {
		return wait
	}
	for _, n := range st.Verdict.Notes {
		switch {
		case n.Pending && n.Area != verdict.Data:
			return firstReadWait
		case n.Kind == verdict.Unproven && n.Level == verdict.Pass:
			wait = fetchWait
		}
	}
	return wait
}

// awaitsFetch reports whether a partition has just been created, or the broker that led it at the source has just stopped.
func awaitsFetch(st *status.Status) bool {
	return slices.ContainsFunc(st.Partitions, func(p status.PartitionStatus) bool {
		if p.Promotion != nil || p.State == meta.MirrorFailed {
			return false
		}
		reason, _ := core.ReasonOf(p.Reason)
		unfetched := p.Loss == nil || !p.Loss.Known
		return unfetched || reason == core.SourceUnreachable
	})
}
