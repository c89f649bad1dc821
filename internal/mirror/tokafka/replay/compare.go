package replay

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"unicode"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
)

// example is a selected record, and the offset of its key's newest record in the destination, or NoOffset.
type example struct {
	key, value []byte
	newestAt   types.Offset
	// isUnchanged is as in status.Sample.
	isUnchanged bool
}

// comparer decides about each record as a replay in order would.
type comparer struct {
	request *Request
	// present and keys are nil without a destination.
	present *presence
	keys    *keyIndex
	lists   names

	sum status.Comparison
	// changed has samples of the records whose keys have newer values, and others has samples of the rest. Each list has a key only once.
	changed, others []example
}

// Compare describes the records that a request selects, and writes nothing. It compares them with r.Local unless that is nil.
func Compare(ctx context.Context, r Request) (status.Comparison, error) {
	r.InOrder = true
	c := comparer{request: &r}
	fates, err := transactions(ctx, &r)
	if err != nil {
		return c.sum, err
	}
	c.lists, err = lineage(&r.Entry)
	if err != nil {
		return c.sum, err
	}
	reader := &localWriter{log: r.Local}
	if r.Local != nil {
		if err := r.searchSiblings(ctx); err != nil {
			return c.sum, err
		}
		c.present, c.keys, err = findPresent(ctx, &r, reader, fates)
		if err != nil {
			return c.sum, err
		}
	}
	if err := eachSelected(ctx, &r, fates, new(Result), c.visit); err != nil {
		return c.sum, err
	}
	for _, s := range append(c.changed, c.others...) {
		shown, err := c.show(ctx, reader, s)
		if err != nil {
			return c.sum, err
		}
		c.sum.Add(status.Comparison{Samples: []status.Sample{shown}})
	}
	return c.sum, nil
}

func (c *comparer) visit(h *batch.Header, rec *batch.Record) error {
	c.sum.Add(status.Comparison{FirstAt: rec.Timestamp, LastAt: rec.Timestamp})
	s := example{key: rec.Key, value: rec.Value, newestAt: types.NoOffset, isUnchanged: rec.Key == nil}
	if c.keys == nil {
		c.others = withSample(c.others, s)
		return nil
	}
	c.sum.Compared++
	var out Result
	id := c.lists.originOf(c.request, h, rec)
	switch {
	case c.present.countsAsPresent(c.request, id, record(c.request, id, rec), &out):
		c.sum.Present++
	case c.keys.leavesOut(h, rec, &out) && rec.Key != nil:
		s.newestAt = c.keys.keys[string(rec.Key)].newestAt
		c.changed = withSample(c.changed, s)
	case c.present.mayBeRetried(c.request, h, rec.Offset):
		c.request.noteUnchecked(rec.Offset, &out)
		c.others = withSample(c.others, s)
	default:
		s.isUnchanged = true
		c.others = withSample(c.others, s)
	}
	c.sum.Changed += out.Overtaken
	c.sum.Unchecked += out.Unchecked
	c.sum.Superseded += out.Superseded - out.Keyless
	c.sum.Uncertain += out.Uncertain
	return nil
}

// withSample adds a record to the samples, which keep the last record of each of the first few keys.
func withSample(samples []example, s example) []example {
	for i, earlier := range samples {
		if s.key != nil && bytes.Equal(earlier.key, s.key) {
			samples[i] = s
			return samples
		}
	}
	if len(samples) < status.SamplesShown {
		return append(samples, s)
	}
	return samples
}

var errShown = errors.New("the newer record has been read")

func (c *comparer) show(ctx context.Context, reader *localWriter, s example) (status.Sample, error) {
	shown := status.Sample{
		Partition: c.request.Entry.Partition, Key: excerpt(s.key, len(s.key)), Unchanged: s.isUnchanged,
	}
	for _, other := range append(c.changed, c.others...) {
		if !bytes.Equal(other.value, s.value) || shown.Value == "" {
			shown.Value = excerpt(s.value, firstDifference(s.value, other.value))
		}
	}
	if s.newestAt < 0 {
		return shown, nil
	}
	err := reader.eachBetween(ctx, s.newestAt, c.keys.next, func(_ *batch.Header, newer *batch.Record) error {
		if newer.Offset != s.newestAt { // compaction has just removed the newer record
			return errShown
		}
		at := firstDifference(s.value, newer.Value)
		shown.Newer = excerpt(newer.Value, at)
		if newer.Value != nil {
			shown.Value = excerpt(s.value, at)
		}
		return errShown
	})
	if errors.Is(err, errShown) {
		return shown, nil
	}
	return shown, err
}

// firstDifference returns the index of the first byte in which a and b differ, or 0 if their common length has no such byte.
func firstDifference(a, b []byte) int {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] {
			return i
		}
	}
	return 0
}

const (
	excerptBytes = 96
	// leadBytes is how much an excerpt shows before the position of interest.
	leadBytes = 32
)

// excerpt returns the printable form of the bytes around a position. Values often begin with a long schema or envelope
// that they all share, so their beginning would tell nothing.
func excerpt(value []byte, around int) string {
	switch {
	case value == nil:
		return "(null)"
	case len(value) == 0:
		return "(empty)"
	}
	from := max(0, min(around-leadBytes, len(value)-excerptBytes))
	to := min(from+excerptBytes, len(value))
	text := strings.Map(func(r rune) rune {
		if r == unicode.ReplacementChar || !unicode.IsPrint(r) {
			return '·'
		}
		return r
	}, string(value[from:to]))
	if from > 0 {
		text = "…" + text
	}
	if to < len(value) {
		text += "…"
	}
	return text
}
