package tasks

import (
	"bytes"
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/must"
)

type heldBatches [][]byte

func (held heldBatches) From(at types.Offset) (*batch.Header, []byte) {
	for _, raw := range held {
		if h, _ := batch.ParseHeader(raw); h.BaseOffset >= at {
			return &h, raw
		}
	}
	return nil, nil
}

func TestTheHistoryAddsOnlyWhatCompactionHasRemoved(t *testing.T) {
	at := func(epoch types.LeaderEpoch, offsets ...types.Offset) []byte {
		b := batch.NewBuilder(batch.BuilderOptions{})
		for _, o := range offsets {
			b.AppendAt(o-offsets[0], 1, []byte("key"), []byte("value"))
		}
		raw, err := b.Build()
		must.NoError(t, err)
		batch.Stamp(raw, offsets[0], epoch)
		return raw
	}
	past := heldBatches{at(0, 0), at(0, 1), at(0, 2, 3, 4), at(0, 5, 6, 7), at(0, 8), at(0, 9), at(0, 12), at(0, 13)}
	atKafka := [][]byte{at(0, 2, 4), at(1, 5, 7), at(1, 9), at(1, 11)}
	want := slices.Concat(past[1], past[2], atKafka[1], past[4], atKafka[2], atKafka[3], past[6])
	var got bytes.Buffer
	filler := &gapFiller{out: &got, past: past, next: 1}
	for _, raw := range atKafka {
		_, err := filler.Write(raw)
		must.NoError(t, err)
	}
	must.NoError(t, filler.fillBelow(13))
	if !bytes.Equal(got.Bytes(), want) {
		for it := batch.Iterate(got.Bytes()); it.Next(); {
			t.Errorf("got %+v", it.Header)
		}
		t.Fail()
	}
}
