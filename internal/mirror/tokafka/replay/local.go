package replay

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// localBatchBytes is the uncompressed size at which a batch for a local log is complete.
const localBatchBytes = 64 << 10

// ErrUnreplicated is the error of a replay into a Log that must wait for the followers.
var ErrUnreplicated = errors.New("records of an earlier replay are not replicated yet: try again")

// Log is a partition that this process leads.
type Log interface {
	// Bounds returns the log start, the high watermark and the log end.
	Bounds() (start, committed, end types.Offset)
	// Read returns some whole batches of the offsets [from, to).
	Read(from, to types.Offset) ([]byte, error)
	// FirstAt returns the first offset whose timestamp is ts or later, or the log end.
	FirstAt(ts types.Millis) (types.Offset, error)
	// Append writes a batch with acks=all and returns its base offset. No other write gets between check, unless that is
	// nil, and the append. If check fails, nothing is written.
	Append(ctx context.Context, raw []byte, check func() error) (types.Offset, error)
}

// destination is where a replay writes: a partition behind a client, or a Log.
type destination interface {
	// scan visits the partition from an offset on, and returns the first and last offset covered.
	scan(ctx context.Context, from types.Offset, visit func(stored)) (first, last types.Offset, err error)
	// logStart and eachBatch follow a scan. eachBatch visits the committed batches from an offset on.
	logStart() types.Offset
	eachBatch(ctx context.Context, from types.Offset, visit func(*batch.Header, []byte) error) error
	// firstAt returns the first offset whose timestamp is ts or later, or the end. ts is positive.
	firstAt(ctx context.Context, ts types.Millis) (types.Offset, error)
	write(ctx context.Context, r *kgo.Record) error
	flush(ctx context.Context) error
}

// openDestination returns the request's destination, which counts what it writes in out.
func openDestination(ctx context.Context, r *Request, out *Result) (d destination, release func(), err error) {
	if r.Local != nil {
		w := &localWriter{log: r.Local, out: out, codec: r.codec, batchBytes: min(localBatchBytes, r.Settings.batchBytes())}
		if !r.followsKeys() {
			w.newestSaved = r.NewestSaved
		}
		return w, func() {}, nil
	}
	t, err := openTarget(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	w := &writer{target: t, request: r, out: out}
	return w, w.close, nil
}

// localWriter decides about a key and appends its record in one step, so it never overwrites a producer's value.
type localWriter struct {
	log        Log
	out        *Result
	codec      batch.Codec
	batchBytes int
	// newestSaved is Request.NewestSaved if that applies.
	newestSaved types.Millis
	// keys is nil unless the replay follows keys.
	keys *keyIndex

	pending      []pendingRecord
	pendingBytes int
}

// pendingRecord has been chosen while its key's newest record was at an offset. state is nil if keys do not matter.
type pendingRecord struct {
	*kgo.Record
	state  *keyState
	newest types.Offset
}

// errUndecided says that a record's key has a write that is not committed yet, or that the replay has not read.
var errUndecided = errors.New("a producer has written one of its keys, and that write is not committed yet")

func (w *localWriter) firstAt(_ context.Context, ts types.Millis) (types.Offset, error) {
	return w.log.FirstAt(ts)
}

func (w *localWriter) scan(ctx context.Context, from types.Offset, visit func(stored)) (first, last types.Offset, err error) {
	start, committed, end := w.log.Bounds()
	first = max(from, start)
	err = w.eachBetween(ctx, first, end, func(h *batch.Header, rec *batch.Record) error {
		s := stored{asClientRecord(rec), h.IsTransactional(), h.IsControl(), h.IsLogAppendTime()}
		s.ProducerID, s.LeaderEpoch = int64(h.ProducerID), int32(h.PartitionLeaderEpoch)
		if rec.Offset < committed {
			visit(s)
		} else if _, replayed := originOf(s.Headers); replayed {
			return ErrUnreplicated
		}
		return nil
	})
	return first, committed - 1, err
}

// isTooNew reports whether a batch cannot be a replay of the entry's records.
func (w *localWriter) isTooNew(h *batch.Header) bool {
	hasOwnTime := !h.IsControl() && !h.IsLogAppendTime() && !h.HasDeleteHorizon()
	return w.newestSaved > 0 && hasOwnTime && h.BaseTimestamp > w.newestSaved
}

// eachBetween visits the log's records from one offset up to another, except those that are too new to matter.
func (w *localWriter) eachBetween(
	ctx context.Context, from, to types.Offset, visit func(*batch.Header, *batch.Record) error,
) error {
	return w.eachBatchBetween(ctx, from, to, func(h *batch.Header, raw []byte) error {
		if w.isTooNew(h) {
			return nil
		}
		return eachRecord(raw, func(rec *batch.Record) error {
			if rec.Offset < from {
				return nil
			}
			return visit(h, rec)
		})
	})
}

func (w *localWriter) logStart() types.Offset {
	start, _, _ := w.log.Bounds()
	return start
}

func (w *localWriter) eachBatch(ctx context.Context, from types.Offset, visit func(*batch.Header, []byte) error) error {
	start, committed, _ := w.log.Bounds()
	return w.eachBatchBetween(ctx, max(from, start), committed, visit)
}

func (w *localWriter) eachBatchBetween(
	ctx context.Context, from, to types.Offset, visit func(*batch.Header, []byte) error,
) error {
	for at, before := from, types.NoOffset; before < at && at < to; {
		raw, err := w.log.Read(at, to)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return err
		}
		before = at
		it := batch.Iterate(raw) // as a variable of the loop, it would be allocated for each batch
		for ; it.Next(); at = it.Header.NextOffset() {
			if err := visit(&it.Header, it.Raw); err != nil {
				return err
			}
		}
	}
	return nil
}

func (w *localWriter) write(ctx context.Context, r *kgo.Record) error {
	next := pendingRecord{Record: r}
	if w.keys != nil && r.Key != nil {
		next.state = w.keys.keys[string(r.Key)]
		next.newest = next.state.newest
	}
	size := sizeAlone(r)
	if w.pendingBytes+size > w.batchBytes {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	w.pending = append(w.pending, next)
	w.pendingBytes += size
	return nil
}

func (w *localWriter) flush(ctx context.Context) error {
	defer func() { w.pending, w.pendingBytes = nil, 0 }() // a failed batch may be in the log, so it is never sent again
	for deadline := time.Now().Add(transactionWait); ; {
		err := w.tryFlush(ctx)
		if !errors.Is(err, errUndecided) || time.Now().After(deadline) {
			return err
		}
		if err := clock.Sleep(ctx, transactionPoll); err != nil {
			return err
		}
	}
}

func (w *localWriter) tryFlush(ctx context.Context) error {
	var check func() error
	if w.keys != nil && len(w.pending) > 0 {
		if err := w.keys.readOn(ctx, w); err != nil {
			return err
		}
		w.dropSuperseded()
		check = w.checkKeys
	}
	if len(w.pending) == 0 {
		return nil
	}
	raw, err := w.build()
	if err != nil {
		return err
	}
	base, err := w.log.Append(ctx, raw, check)
	if err != nil {
		return err
	}
	if w.out.FirstOffset < 0 {
		w.out.FirstOffset = base
	}
	w.out.Replayed += int64(len(w.pending))
	w.out.LastOffset = base + types.Offset(len(w.pending)) - 1
	return nil
}

// dropSuperseded removes the pending records whose keys have been written since they were chosen.
func (w *localWriter) dropSuperseded() {
	w.pending = slices.DeleteFunc(w.pending, func(r pendingRecord) bool {
		isSuperseded := r.state != nil && r.state.newest != r.newest
		switch _, isRepeat := repeatedOffset(w.keys.request, r.Record); {
		case !isSuperseded, isRepeat:
		case w.keys.request.Settings.Compact:
			w.out.Superseded++
		default:
			w.keys.request.noteOvertaken(originalOffset(r.Record), w.out)
		}
		return isSuperseded
	})
}

// checkKeys fails if a pending key is in an open transaction, or in a record that the index has not read. The index has
// just read up to the high watermark, so that leaves few batches.
func (w *localWriter) checkKeys() error {
	isPending := map[*keyState]bool{}
	for _, r := range w.pending {
		isPending[r.state] = r.state != nil
	}
	for _, records := range w.keys.open {
		if slices.ContainsFunc(records, func(r uncommitted) bool { return isPending[r.state] }) {
			return errUndecided
		}
	}
	_, _, end := w.log.Bounds()
	return w.eachBetween(context.Background(), w.keys.next, end, func(h *batch.Header, rec *batch.Record) error {
		if !h.IsControl() && rec.Key != nil && isPending[w.keys.keys[string(rec.Key)]] {
			return errUndecided
		}
		return nil
	})
}

func (w *localWriter) build() ([]byte, error) {
	b := batch.NewBuilder(batch.BuilderOptions{Codec: w.codec, LeaderEpoch: types.NoLeaderEpoch})
	for _, r := range w.pending {
		headers := make([]batch.RecordHeader, len(r.Headers))
		for i, h := range r.Headers {
			headers[i] = batch.RecordHeader{Key: h.Key, Value: h.Value}
		}
		b.Append(types.Millis(r.Timestamp.UnixMilli()), r.Key, r.Value, headers...)
	}
	return b.Build()
}
