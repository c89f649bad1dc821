package replay

import (
	"context"
	"slices"
	"testing"

	"tidemark/internal/batch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/vault"
)

// heldLog has one record at each offset. A nil batch is a gap.
type heldLog struct {
	start   types.Offset
	batches [][]byte
}

func (l *heldLog) Bounds() (start, committed, end types.Offset) {
	end = types.Offset(len(l.batches))
	return l.start, end, end
}

func (l *heldLog) Read(from, to types.Offset) ([]byte, error) {
	return slices.Concat(l.batches[from:to]...), nil
}

func (l *heldLog) Append(context.Context, []byte) (types.Offset, error) {
	return types.Offset(len(l.batches)), nil
}

func TestReplaySkipsRecordsThatTheTopicNeverLost(t *testing.T) {
	tail := []string{"p", "d1", "p", "c1"}
	for name, c := range map[string]struct {
		held              []string
		gaps              []int
		start             types.Offset
		shift             meta.OffsetMap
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
		r.Local, r.Topic, r.Entry.AtKafka = held, c.topic, &vault.AtKafka{Map: c.shift}
		got, err := Run(t.Context(), *r)
		if err != nil || got.Replayed != c.replayed || got.InPlace != c.inPlace || got.Present != c.inPlace || got.IsLasting() != (c.inPlace == 0) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
}
