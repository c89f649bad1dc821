package guest

import (
	"bytes"
	"slices"
	"testing"

	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/authtest"
)

// batchAt returns a batch of ten records that has about the given size.
func batchAt(t *testing.T, base types.Offset, epoch types.LeaderEpoch, size int) []byte {
	t.Helper()
	b := batch.NewBuilder(batch.BuilderOptions{BaseOffset: base, LeaderEpoch: epoch})
	for range 10 {
		b.Append(1, nil, make([]byte, size/10))
	}
	raw, err := b.Build()
	authtest.Check(t, err)
	return raw
}

func endingAt(offset types.Offset, epoch types.LeaderEpoch) replica.Request {
	return replica.Request{Offset: offset, LastEpoch: epoch}
}

func acceptedWindow(t *testing.T, at replica.Request, batches ...[]byte) *window {
	t.Helper()
	w := newWindow(at)
	w.isAccepted = true
	authtest.Check(t, w.extend(slices.Concat(batches...)))
	return w
}

func checkRead(t *testing.T, w *window, from types.Offset, limit int, below types.Offset, want ...[]byte) {
	t.Helper()
	parts, size := w.read(from, limit, func(h *batch.Header, _ []byte) bool { return h.BaseOffset < below })
	if all := slices.Concat(want...); !bytes.Equal(slices.Concat(parts...), all) || size != len(all) {
		t.Errorf("from %d, limit %d, below %d: got %d bytes, want %d batches of %d bytes", from, limit, below, size, len(want), len(all))
	}
}

func TestWindowReadsAndTrimsAcrossPieces(t *testing.T) {
	var all [][]byte
	for i := range 7 {
		all = append(all, batchAt(t, types.Offset(100+10*i), 3, pieceBytes/2))
	}
	w, one := acceptedWindow(t, endingAt(100, 3), all...), len(all[0])
	checkRead(t, w, 100, 7*one, 999, all...)
	checkRead(t, w, 115, 3*one, 999, all[1:4]...)
	checkRead(t, w, 120, 3*one-1, 999, all[2:4]...)
	checkRead(t, w, 130, 1, 999, all[3])
	checkRead(t, w, 100, 7*one, 130, all[:3]...)
	checkRead(t, w, 130, 7*one, 130)
	checkRead(t, w, 170, 7*one, 999)

	w.trim(139)
	if w.covers(119) || !w.covers(120) || !w.covers(170) || w.covers(171) || w.size != 5*one {
		t.Errorf("after a trim: %+v with %d bytes, want 120 to 170 with %d", w.log, w.size, 5*one)
	}
	checkRead(t, w, 139, 7*one, 999, all[3:]...)
	w.trim(170)
	if w.size != 0 || !w.matches(endingAt(170, 3)) {
		t.Errorf("after a trim to the end: %+v with %d bytes", w.log, w.size)
	}
}

func TestWindowCopiesOnlyWholeBatches(t *testing.T) {
	first, second := batchAt(t, 0, 1, 100), batchAt(t, 10, 2, 100)
	damaged := slices.Clone(second)
	damaged[16] = 9 // the magic byte
	for name, c := range map[string]struct {
		rest  []byte
		fails bool
	}{"a part of a header": {second[:5], false}, "a part of a batch": {second[:len(second)-1], false}, "damage": {damaged, true}} {
		w, response := newWindow(endingAt(0, types.NoLeaderEpoch)), slices.Concat(first, c.rest)
		if err := w.extend(response); (err != nil) != c.fails || w.log.LogEnd != 10 || w.lastEpoch != 1 {
			t.Errorf("%s: ends at %d in epoch %d, error %v", name, w.log.LogEnd, w.lastEpoch, err)
		}
		clear(response) // the reader reuses it
		authtest.Check(t, w.extend(second))
		checkRead(t, w, 0, pieceBytes, 999, first, second)
	}
}

func TestWindowMatchesOnlyLogsThatItCanVouchFor(t *testing.T) {
	const none = types.NoLeaderEpoch
	plain := acceptedWindow(t, endingAt(100, 3), batchAt(t, 100, 3, 0), batchAt(t, 110, 5, 0))
	compacted := acceptedWindow(t, endingAt(100, 3), batchAt(t, 150, 5, 0))
	fromEmpty := acceptedWindow(t, endingAt(100, none), batchAt(t, 100, 5, 0))
	for name, c := range map[string]struct {
		window *window
		at     replica.Request
		want   bool
	}{
		"the log with which it began":      {plain, endingAt(100, 3), true},
		"the end of an epoch":              {plain, endingAt(110, 3), true},
		"the window's end":                 {plain, endingAt(120, 5), true},
		"a tail beyond its epoch":          {plain, endingAt(111, 3), false},
		"an older epoch at the start":      {plain, endingAt(100, 2), false},
		"an epoch that the standby lacks":  {plain, endingAt(110, 4), false},
		"below the window":                 {plain, endingAt(99, 3), false},
		"beyond the window":                {plain, endingAt(121, 5), false},
		"before the standby's verdict":     {newWindow(endingAt(100, 3)), endingAt(100, 3), false},
		"before a gap":                     {compacted, endingAt(100, 3), true},
		"after a gap":                      {compacted, endingAt(160, 5), true},
		"in a gap, where its epoch ends":   {compacted, endingAt(120, 3), false},
		"an empty log":                     {fromEmpty, endingAt(100, none), true},
		"records that nobody has compared": {fromEmpty, endingAt(100, 3), false},
		"an epoch without records":         {acceptedWindow(t, endingAt(0, 3), batchAt(t, 0, 5, 0)), endingAt(0, 3), true},
		"an end inside a batch":            {acceptedWindow(t, endingAt(105, 3), batchAt(t, 100, 3, 0)), endingAt(105, 3), true},
	} {
		if got := c.window.matches(c.at); got != c.want {
			t.Errorf("%s: matches is %t", name, got)
		}
	}
}

func TestAResponseFitsOneSegmentsOffsets(t *testing.T) {
	const far = 1 << 31
	all := [][]byte{batchAt(t, 0, 1, 0), batchAt(t, far-20, 1, 0), batchAt(t, far, 1, 0), batchAt(t, 3*far, 1, 0)}
	w := acceptedWindow(t, endingAt(0, types.NoLeaderEpoch), all...)
	checkRead(t, w, 0, pieceBytes, 4*far, all[:2]...)
	checkRead(t, w, 10, pieceBytes, 4*far, all[1:3]...)
	checkRead(t, w, far+10, pieceBytes, 4*far, all[3])
}
