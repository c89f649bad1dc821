package replay

import (
	"context"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/replay/retries"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// lostEnds are the causes of the entries that had the end of a log, where a producer may have got no response.
var lostEnds = []log.Cause{vault.CauseSourceTail, log.CauseDivergence, log.CauseTimeline, log.CauseConsistent}

// findRetries returns the verdict on the entry's retries, or nil if the destination can have none. It reads the destination
// only if the standby has given no verdict.
func (r *Request) findRetries(ctx context.Context, d destination) (*vault.Retries, error) {
	divergence := r.divergence(0)
	switch {
	case !r.isOwnPartition(), !slices.Contains(lostEnds, r.Entry.Cause):
		return nil, nil
	case r.Retries != nil:
		return r.Retries, nil
	case r.knownDivergence() == nil && divergence.Renumbered: // nothing shows where its newer records begin
		return nil, nil
	case r.Settings.Compact: // a retry supersedes its original
		return nil, nil
	case r.Deliver && r.TailEnd == 0: // a restore has removed the retries too
		return nil, nil
	}
	from := max(divergence.Offset, r.tailEndHere())
	writable := from
	if r.WritableFrom != nil {
		writable = *r.WritableFrom
	}
	verdict := &vault.Retries{Trimmed: r.hasLostNewer(d.logStart(), writable)}
	search := retries.Search{
		Tail: func(visit func(*batch.Header, []byte) error) error { return walk(ctx, r, visit) },
		Newer: func(visit func(*batch.Header, []byte) error) error {
			return d.eachBatch(ctx, min(from, writable), visit)
		},
		IsCopy: !r.keepsProducerIDs,
	}
	return verdict, search.AddTo(verdict)
}

// mayBeRetried reports whether a replay in order must leave out a record, because consumers may have read its retry. In a
// compacted topic, its key decides.
func (p *presence) mayBeRetried(r *Request, h *batch.Header, at types.Offset) bool {
	isInDoubt := p.retries.MayBeRetried(at) || r.lacksNewer
	return isInDoubt && r.InOrder && !r.Settings.Compact && retries.CanBeRetried(h)
}
