package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// batchReader gives one side's batches in order.
type batchReader interface {
	// next gives the next batch that begins below to, or nil when there is none. The
	// bytes stay valid until the next call.
	next(ctx context.Context, to types.Offset) ([]byte, error)
}

// verifyBytes is how much of the source is read at a time.
const verifyBytes = 2 << 20

// logReader reads the local log.
type logReader struct {
	l      *log.Log
	at, to types.Offset
	cursor *logread.Cursor // nil before the first read
}

func (r *logReader) next(context.Context, types.Offset) ([]byte, error) {
	if r.cursor == nil {
		r.cursor = logread.Scan(r.l, r.at, r.to)
	}
	for !r.cursor.Next() {
		err := r.cursor.Err()
		if !errors.Is(err, log.ErrOutOfRange) || r.cursor.Pos >= r.l.View().LogStart {
			return nil, err
		}
		r.cursor = logread.Scan(r.l, r.l.View().LogStart, r.to) // retention has passed the cursor
	}
	return r.cursor.Raw, nil
}

// sourceReader fetches from the source's leader.
type sourceReader struct {
	v     *verification
	p     *verified
	at    types.Offset
	buf   []byte
	empty int
}

// emptyFetchesMax bounds how often in a row the source may show no batch below its own end.
const emptyFetchesMax = 20

func (r *sourceReader) next(ctx context.Context, to types.Offset) ([]byte, error) {
	for r.at < to {
		it := batch.Iterate(r.buf)
		if it.Next() {
			r.buf = it.Rest()
			if it.Header.NextOffset() <= r.at { // a log start has moved since it was prefetched
				continue
			}
			r.at = it.Header.NextOffset()
			r.empty = 0
			return it.Raw, nil
		}
		if r.empty++; r.empty > emptyFetchesMax {
			return nil, fmt.Errorf("the source returned no complete batch at offset %d, below its end offset %d", r.at, to)
		}
		if err := r.fetch(ctx, to); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (r *sourceReader) fetch(ctx context.Context, to types.Offset) error {
	if !r.v.awaitThrottles(ctx) {
		return ctx.Err()
	}
	ask := source.FetchPartition{
		TopicPartition: r.p.tp, TopicID: r.p.topic, Offset: r.at, CurrentEpoch: r.p.leader.LeaderEpoch,
		LastEpoch: types.NoLeaderEpoch, MaxBytes: verifyBytes,
	}
	read, err := source.ReadRange(ctx, r.v.client, r.p.leader.Leader, ask, to, nil)
	r.v.charge(int64(read.Received))
	switch {
	case len(read.Batches) > 0:
		r.buf, r.p.converted = read.Batches, read.Converted
	case err == nil, read.StartMoved:
		r.at = read.Next
	case errors.Is(err, source.ErrNoBatch): // next limits the retries
	case source.CodeOf(err) == source.CodeOffsetOutOfRange:
		return errors.New(err.Error()) // a source.Error would end the verification of the other partitions too
	case errors.Is(err, source.ErrAnswer):
		return fmt.Errorf("%w: %s", errLookAgain, source.CodeOf(err))
	default:
		return err
	}
	return nil
}

// mustHeader reads the header of a batch from a batchReader.
func mustHeader(raw []byte) batch.Header {
	h, err := batch.ParseHeader(raw)
	if err != nil {
		panic("header of a batch that was read before: " + err.Error())
	}
	return h
}

func (p *verified) isConverted(o types.Offset) bool {
	return slices.ContainsFunc(p.converted, func(r batch.Range) bool { return r.Contains(o) })
}

// addRecordEqual adds the offsets that follow VerifiedTo to RecordEqual.
func addRecordEqual(out *status.VerifyPartition, from, to types.Offset) {
	ranges := slices.Clone(out.RecordEqual) // progress reports share the old slice
	if n := len(ranges); n > 0 && ranges[n-1].To >= out.VerifiedTo {
		ranges[n-1].To = to
	} else {
		ranges = append(ranges, batch.Range{From: max(from, out.From), To: to})
	}
	out.RecordEqual = ranges
}

// compareBatches returns how two batches differ, or "". A batch that was converted
// from an old message format is compared by record: its leader epoch and its
// compressed bytes are not the source's.
func (p *verified) compareBatches(ours, theirs []byte, out *status.VerifyPartition) string {
	if ours == nil || theirs == nil || !p.isConverted(mustHeader(theirs).BaseOffset) {
		return describeDifference(ours, theirs)
	}
	h := mustHeader(theirs)
	a, b := map[types.Offset]batch.Record{}, map[types.Offset]batch.Record{}
	if err := errors.Join(logread.RecordsOf(ours, a), logread.RecordsOf(theirs, b)); err != nil {
		return fmt.Sprintf("batch at offset %d cannot be read: %v", h.BaseOffset, err)
	}
	if !maps.EqualFunc(a, b, func(x, y batch.Record) bool { return logread.SameRecord(&x, &y) }) {
		return fmt.Sprintf("records at offsets %d to %d differ", h.BaseOffset, h.LastOffset())
	}
	addRecordEqual(out, h.BaseOffset, min(h.NextOffset(), p.to))
	return ""
}

// describeDifference says in words how the standby's batch and the source's differ, or "".
func describeDifference(ours, theirs []byte) string {
	switch {
	case ours == nil:
		return fmt.Sprintf("the source has a batch at offset %d that is not here", mustHeader(theirs).BaseOffset)
	case theirs == nil:
		return fmt.Sprintf("the batch at offset %d exists here but not at the source", mustHeader(ours).BaseOffset)
	case bytes.Equal(ours, theirs):
		return ""
	}
	a, b := mustHeader(ours), mustHeader(theirs)
	say := func(what string, here, there any) string {
		return fmt.Sprintf("batch at offset %d: %s is %v here and %v at the source", a.BaseOffset, what, here, there)
	}
	switch {
	case a.BaseOffset != b.BaseOffset:
		return say("base offset", a.BaseOffset, b.BaseOffset)
	case a.PartitionLeaderEpoch != b.PartitionLeaderEpoch:
		return say("leader epoch", a.PartitionLeaderEpoch, b.PartitionLeaderEpoch)
	case a.Size() != b.Size():
		return say("size", a.Size(), b.Size())
	case a.CRC != b.CRC:
		return say("CRC", a.CRC, b.CRC)
	}
	return say("content", "one", "another")
}
