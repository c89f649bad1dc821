package replay

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// localBatchBytes is the size at which a batch for a local log is complete.
const localBatchBytes = 16 << 10

// Log is a partition that this process leads.
type Log interface {
	// Bounds returns the log start, the high watermark and the log end.
	Bounds() (start, committed, end types.Offset)
	// Read returns some whole batches of the offsets [from, to).
	Read(from, to types.Offset) ([]byte, error)
	// FirstAt returns the first offset whose timestamp is ts or later, or the log end.
	FirstAt(ts types.Millis) (types.Offset, error)
	// Append writes a batch with acks=all and returns its base offset.
	Append(ctx context.Context, raw []byte) (types.Offset, error)
}

// destination is where a replay writes: a partition behind a client, or a Log.
type destination interface {
	// scan visits the partition from an offset on, and returns the first and last offset covered.
	scan(ctx context.Context, from types.Offset, visit func(stored)) (first, last types.Offset, err error)
	// firstAt returns the first offset whose timestamp is ts or later, or the end. ts is positive.
	firstAt(ctx context.Context, ts types.Millis) (types.Offset, error)
	write(ctx context.Context, r *kgo.Record) error
	flush(ctx context.Context) error
}

// openDestination returns the request's destination, which counts what it writes in out.
func openDestination(ctx context.Context, r *Request, out *Result) (d destination, release func(), err error) {
	if r.Local != nil {
		return &localWriter{log: r.Local, out: out, pending: batch.NewBuilder(localBatch)}, func() {}, nil
	}
	t, err := openTarget(ctx, r)
	if err != nil {
		return nil, nil, err
	}
	w := &writer{target: t, request: r, out: out}
	return w, w.close, nil
}

var localBatch = batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch}

type localWriter struct {
	log     Log
	out     *Result
	pending *batch.Builder
}

func (w *localWriter) firstAt(_ context.Context, ts types.Millis) (types.Offset, error) {
	return w.log.FirstAt(ts)
}

func (w *localWriter) scan(ctx context.Context, from types.Offset, visit func(stored)) (first, last types.Offset, err error) {
	start, committed, end := w.log.Bounds()
	first = max(from, start)
	for at, before := first, types.NoOffset; before < at && at < end; {
		raw, err := w.log.Read(at, end)
		if err := errors.Join(err, ctx.Err()); err != nil {
			return 0, 0, err
		}
		before = at
		for it := batch.Iterate(raw); it.Next(); at = it.Header.NextOffset() {
			err := eachRecord(it.Raw, func(rec *batch.Record) error {
				s := stored{asClientRecord(rec), it.Header.IsTransactional(), it.Header.IsControl(), it.Header.IsLogAppendTime()}
				if _, replayed := originOf(s.Headers); replayed && rec.Offset >= committed {
					return errors.New("records of an earlier replay are not replicated yet: try again")
				}
				if s.ProducerID = int64(it.Header.ProducerID); rec.Offset >= first && rec.Offset < committed {
					visit(s)
				}
				return nil
			})
			if err != nil {
				return 0, 0, err
			}
		}
	}
	return first, committed - 1, nil
}

func (w *localWriter) write(ctx context.Context, r *kgo.Record) error {
	if w.pending.Size()+len(r.Key)+len(r.Value) > localBatchBytes {
		if err := w.flush(ctx); err != nil {
			return err
		}
	}
	headers := make([]batch.RecordHeader, len(r.Headers))
	for i, h := range r.Headers {
		headers[i] = batch.RecordHeader{Key: h.Key, Value: h.Value}
	}
	w.pending.Append(types.Millis(r.Timestamp.UnixMilli()), r.Key, r.Value, headers...)
	return nil
}

func (w *localWriter) flush(ctx context.Context) error {
	count := w.pending.Count()
	if count == 0 {
		return nil
	}
	defer w.pending.Reset(localBatch) // a failed batch may be in the log, so it is never sent again
	raw, err := w.pending.Build()
	if err != nil {
		return err
	}
	base, err := w.log.Append(ctx, raw)
	if err != nil {
		return err
	}
	if w.out.FirstOffset < 0 {
		w.out.FirstOffset = base
	}
	w.out.Replayed += int64(count)
	w.out.LastOffset = base + types.Offset(count) - 1
	return nil
}
