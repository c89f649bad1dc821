package replay

import (
	"bytes"
	"context"
	"io"
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// heldLog has each batch at its base offset. A nil batch is a gap, or the rest of the one before.
type heldLog struct {
	start      types.Offset
	batches    [][]byte
	appendTime types.Millis // replaces the timestamps of what is appended, unless it is 0
}

func (l *heldLog) Bounds() (start, committed, end types.Offset) {
	end = types.Offset(len(l.batches))
	return l.start, end, end
}

func (l *heldLog) Read(from, to types.Offset) ([]byte, error) {
	return slices.Concat(l.batches[from:to]...), nil
}

func (l *heldLog) FirstAt(ts types.Millis) (types.Offset, error) {
	for it := batch.Iterate(slices.Concat(l.batches...)); it.Next(); {
		if it.Header.MaxTimestamp >= ts {
			return it.Header.BaseOffset, nil
		}
	}
	return types.Offset(len(l.batches)), nil
}

func (l *heldLog) Append(_ context.Context, raw []byte, _ func() error) (types.Offset, error) {
	base, raw := types.Offset(len(l.batches)), slices.Clone(raw)
	batch.Stamp(raw, base, 0)
	if l.appendTime > 0 {
		batch.SetLogAppendTime(raw, l.appendTime)
	}
	h, err := batch.ParseHeader(raw)
	l.batches = append(append(l.batches, raw), make([][]byte, h.LastOffset()-base)...)
	return base, err
}

// tailAt is an entry of one batch, with a record for each value.
func tailAt(t *testing.T, from types.Offset, ts types.Millis, values ...string) Request {
	t.Helper()
	b := batch.NewBuilder(batch.BuilderOptions{})
	for _, value := range values {
		b.Append(ts, nil, []byte(value), batch.RecordHeader{Key: "own", Value: []byte("header")})
	}
	raw, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	batch.Stamp(raw, from, 0)
	return Request{
		Entry: vault.Entry{ID: "e", Topic: "t", From: from, To: from + types.Offset(len(values)), At: 500},
		Open:  func(context.Context) (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(raw)), nil },
	}
}

// A topic that was restored to an earlier time, or recreated, ends before the entry's offsets.
func TestARepeatedReplayFindsItsRecordsBelowTheEntrysOffsets(t *testing.T) {
	for name, c := range map[string]struct{ written, appendTime types.Millis }{
		"create time":                     {written: 100},
		"no timestamps":                   {written: types.NoTimestamp},
		"log append time":                 {written: 100, appendTime: 600},
		"a producer's clock was too fast": {written: 900, appendTime: 600},
	} {
		r := tailAt(t, 100, c.written, "bad", "good", "good", "bad")
		r.Local = &heldLog{appendTime: c.appendTime}
		for i, step := range []struct {
			only              batch.Range
			replayed, present int64
		}{{batch.Range{From: 101, To: 102}, 1, 0}, {batch.Range{From: 101, To: 102}, 0, 1}, {batch.Range{From: 101, To: 103}, 1, 1}, {batch.Range{From: 100, To: 104}, 2, 2}} {
			r.Only = &step.only
			if got, err := Run(t.Context(), r); err != nil || got.Replayed != step.replayed || got.Present != step.present {
				t.Errorf("%s, replay %d: %+v, %v", name, i, got, err)
			}
		}
	}
}

// Each restore recreates the topic, whose offsets and leader epochs then start over.
func TestAReplayTellsRecordsOfTheSameOffsetAndEpochApart(t *testing.T) {
	held := &heldLog{}
	for i, r := range []Request{tailAt(t, 0, 100, "a"), tailAt(t, 0, 100, "b"), tailAt(t, 0, 200, "b")} {
		r.Local = held
		if got, err := Run(t.Context(), r); err != nil || got.Replayed != 1 {
			t.Errorf("entry %d: %+v, %v", i, got, err)
		}
	}
}

func TestReplaySkipsRecordsThatTheTopicNeverLost(t *testing.T) {
	tail := []string{"p", "d1", "p", "c1"}
	for name, c := range map[string]struct {
		held              []string
		gaps              []int
		start             types.Offset
		shift             meta.OffsetMap
		keptTo            types.Offset // where Kafka has lost the records, if positive
		topic             string
		replayed, inPlace int64
	}{
		"appended":           {held: tail, inPlace: 3},
		"rebuilt":            {held: []string{"d2", "d2", "d2", "c2"}, replayed: 3},
		"partly expired":     {held: tail, start: 1, replayed: 1, inPlace: 2},
		"compacted":          {held: tail, gaps: []int{0}, inPlace: 3},
		"gap among others":   {held: []string{"p", "d2", "p", "c2"}, gaps: []int{0}, replayed: 2, inPlace: 1},
		"aborted there":      {held: []string{"p", "d1", "p", "a1"}, replayed: 1, inPlace: 2},
		"at shifted offsets": {held: append([]string{"d2", "a2"}, tail...), shift: meta.OffsetMap{{To: 2}}, inPlace: 3},
		"lost and compacted": {held: []string{"p", "p", "p", "a2"}, gaps: []int{1, 2}, keptTo: 1, replayed: 2, inPlace: 1},
		"lost and expired":   {held: tail[:1], start: 1, keptTo: 1, replayed: 2, inPlace: 1},
		"lost twice":         {held: tail[:1], keptTo: 2, replayed: 2, inPlace: 1},
		"another topic":      {held: tail, topic: "other", replayed: 3},
	} {
		held := &heldLog{start: c.start}
		err := walk(t.Context(), entry(t, c.held...), func(_ *batch.Header, raw []byte) error {
			held.batches = append(held.batches, slices.Clone(raw))
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, gap := range c.gaps {
			held.batches[gap] = nil
		}
		r := entry(t, tail...)
		r.Local, r.Topic, r.Entry.AtKafka = held, c.topic, &vault.AtKafka{Map: c.shift, Lost: c.keptTo > 0, KeptTo: c.keptTo}
		got, err := Run(t.Context(), *r)
		if err != nil || got.Replayed != c.replayed || got.InPlace != c.inPlace || got.Present != c.inPlace ||
			isComplete(got) != (c.inPlace == 0) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
