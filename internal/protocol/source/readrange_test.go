package source

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// scriptedLog gives each fetch the next of its responses.
type scriptedLog struct {
	responses []FetchedPartition
	start     OffsetAnswer
}

func (l *scriptedLog) FetchAt(context.Context, types.BrokerID, FetchPartition) (*FetchedPartition, *FetchAnswer, error) {
	if len(l.responses) == 0 {
		return nil, nil, ErrUnreachable
	}
	p := &l.responses[0]
	l.responses = l.responses[1:]
	return p, &FetchAnswer{}, nil
}

func (l *scriptedLog) ListOffsets(_ context.Context, _ types.BrokerID, q []OffsetQuery) (map[types.TopicPartition]OffsetAnswer, error) {
	return map[types.TopicPartition]OffsetAnswer{q[0].TopicPartition: l.start}, nil
}

// pairsAt returns a batch of two records at each offset.
func pairsAt(t *testing.T, offsets ...types.Offset) (batches []byte) {
	for _, offset := range offsets {
		b := batch.NewBuilder(batch.BuilderOptions{})
		b.Append(1, nil, []byte("a"))
		b.Append(1, nil, []byte("b"))
		raw, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		batch.Stamp(raw, offset, 0)
		batches = append(batches, raw...)
	}
	return batches
}

func TestReadRangeCopiesWholeBatchesFromItsOffset(t *testing.T) {
	records := slices.Concat(pairsAt(t, 2, 4, 6, 9), pairsAt(t, 11)[:batch.HeaderSize])
	l := &scriptedLog{responses: []FetchedPartition{{Records: records, HighWatermark: 13, LastStable: 11}}}
	read, err := ReadRange(t.Context(), l, 1, FetchPartition{Offset: 5}, 9, []byte("stale"))
	clear(records) // the client reuses a released response
	if err != nil || read.Next != 11 || read.Received != len(records) || read.HighWatermark != 13 || read.LastStable != 11 {
		t.Fatalf("got %+v, %v", read, err)
	}
	if !bytes.Equal(read.Batches, pairsAt(t, 4, 6, 9)) || !bytes.Equal(read.Below(9), pairsAt(t, 4, 6)) {
		t.Errorf("got the batches %x, and %x below the end", read.Batches, read.Below(9))
	}
}

func TestReadRangeWithoutBatches(t *testing.T) {
	type script = []FetchedPartition
	empty := FetchedPartition{HighWatermark: 9}
	outOfRange := FetchedPartition{Code: CodeOffsetOutOfRange}
	with := func(records []byte) FetchedPartition { return FetchedPartition{HighWatermark: 9, Records: records} }
	moved := OffsetAnswer{Offset: 7}
	fenced := OffsetAnswer{Offset: 7, Code: CodeFencedLeaderEpoch}
	for name, c := range map[string]struct {
		responses script
		start     OffsetAnswer
		end, next types.Offset
		err       error
		code      Code
	}{
		"a gap":               {responses: script{empty, empty}, end: 9, next: 9},
		"no end":              {responses: script{empty}, end: types.NoOffset, next: 5, err: ErrNoBatch},
		"a lagging watermark": {responses: script{empty}, end: 10, next: 5, err: ErrNoBatch},
		"tiered storage":      {responses: script{empty, empty}, start: moved, end: 9, next: 5, err: ErrNoBatch},
		"withheld records":    {responses: script{empty, with(pairsAt(t, 5))}, end: 9, next: 5, err: ErrNoBatch},
		"a partial batch":     {responses: script{with(pairsAt(t, 5)[:batch.HeaderSize])}, end: 9, next: 5, err: ErrNoBatch},
		"an earlier batch":    {responses: script{with(pairsAt(t, 3))}, end: 9, next: 5, err: ErrNoBatch},
		"no confirmation":     {responses: script{empty}, end: 9, next: 5, err: ErrUnreachable},
		"an invalid response": {responses: script{{Err: ErrProtocol}}, end: 9, next: 5, err: ErrProtocol},
		"a moved start":       {script{outOfRange}, moved, 9, 7, ErrAnswer, CodeOffsetOutOfRange},
		"a racing deletion":   {script{empty, outOfRange}, moved, 9, 7, ErrAnswer, CodeOffsetOutOfRange},
		"a truncated log":     {script{outOfRange}, OffsetAnswer{}, 9, 5, ErrAnswer, CodeOffsetOutOfRange},
		"an unknown start":    {script{outOfRange}, fenced, 9, 5, ErrAnswer, CodeFencedLeaderEpoch},
		"a rejection":         {script{{Code: CodeFencedLeaderEpoch}}, moved, 9, 5, ErrAnswer, CodeFencedLeaderEpoch},
	} {
		read, err := ReadRange(t.Context(), &scriptedLog{c.responses, c.start}, 1, FetchPartition{Offset: 5}, c.end, nil)
		if !errors.Is(err, c.err) || CodeOf(err) != c.code {
			t.Errorf("%s: got the error %v, want %v with %s", name, err, c.err, c.code)
		}
		if read.Next != c.next || read.StartMoved != (c.next == moved.Offset) || len(read.Batches) > 0 {
			t.Errorf("%s: got %+v, want to continue at %d", name, read, c.next)
		}
	}
}
