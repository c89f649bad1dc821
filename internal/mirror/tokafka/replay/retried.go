package replay

import (
	"context"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// retries finds the entry's batches that their producers have sent again after the divergence, because the response
// was lost. Such records have the same timestamps and contents. A batch counts only if all of its records are there.
type retries struct {
	request *Request
	present *presence
	// from is the destination's first offset after the divergence, and after a tail that it has kept.
	from types.Offset
	// copies counts the destination's records by hash. It has a key for each candidate in the entry.
	copies map[uint64]int
	found  bool
}

// newRetries returns nil where a retry cannot be told from an older record, or needs no attention.
func newRetries(ctx context.Context, r *Request, p *presence) (*retries, error) {
	d := r.divergence(0)
	isPlaced := r.knownDivergence() != nil || !d.Renumbered
	if !isPlaced || r.Entry.Cause == vault.CauseSourceOnly || r.Settings.Compact || r.Settings.LogAppendTime {
		return nil, nil
	}
	if r.Deliver && r.TailEnd == 0 { // each record could pass for its own retry
		return nil, nil
	}
	t := &retries{request: r, present: p, from: max(d.Offset, r.TailEnd), copies: map[uint64]int{}}
	return t, t.eachBatch(ctx, func(_ types.Offset, hashes []uint64) {
		for _, hash := range hashes {
			t.copies[hash] = 0
		}
	})
}

// canBeRetried reports whether a batch is outside transactions, and has timestamps by which its retry could be recognized.
func canBeRetried(h *batch.Header) bool { return !h.IsTransactional() && h.MaxTimestamp > 0 }

// lostEnds are the causes of the entries that had the end of a log, where a producer may have got no response.
var lostEnds = []log.Cause{vault.CauseSourceTail, log.CauseDivergence, log.CauseTimeline, log.CauseConsistent}

// mayBeDeleted reports whether a read that was to begin at one offset has begun too late to find all retries. t may be nil.
func (t *retries) mayBeDeleted(asked, began types.Offset) bool {
	if t == nil || !slices.Contains(lostEnds, t.request.Entry.Cause) {
		return false
	}
	from := max(asked, t.from)
	if writable := t.request.WritableFrom; writable != nil {
		from = max(from, *writable)
	}
	return t.request.hasLostNewer(began, from)
}

// eachBatch visits the entry's batches that can be retried.
func (t *retries) eachBatch(ctx context.Context, visit func(base types.Offset, hashes []uint64)) error {
	return walk(ctx, t.request, func(h *batch.Header, raw []byte) error {
		if !canBeRetried(h) {
			return nil
		}
		var hashes []uint64
		err := eachRecord(raw, func(rec *batch.Record) error {
			hashes = append(hashes, t.present.hash(asClientRecord(rec)))
			return nil
		})
		visit(h.BaseOffset, hashes)
		return err
	})
}

// observe takes the destination's records. t may be nil.
func (t *retries) observe(s stored) {
	at := types.Offset(s.Offset)
	if t == nil || at < t.from || s.transactional || s.control {
		return
	}
	hash := t.present.hash(s.Record)
	if t.request.knownDivergence() == nil && t.present.expected[at] == hash {
		return // the destination may never have lost it
	}
	if _, wanted := t.copies[hash]; wanted {
		t.copies[hash]++
		t.found = true
	}
}

// batches returns the base offsets of the batches that were retried. t may be nil.
func (t *retries) batches(ctx context.Context) (map[types.Offset]bool, error) {
	if t == nil || !t.found {
		return nil, nil
	}
	retried := map[types.Offset]bool{}
	return retried, t.eachBatch(ctx, func(base types.Offset, hashes []uint64) {
		needed := map[uint64]int{}
		for _, hash := range hashes {
			needed[hash]++
			if needed[hash] > t.copies[hash] {
				return
			}
		}
		for hash, count := range needed {
			t.copies[hash] -= count
		}
		retried[base] = true
	})
}
