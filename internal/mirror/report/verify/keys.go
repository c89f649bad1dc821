package verify

import (
	"crypto/md5"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// side is one of the two logs of a comparison.
type side int

const (
	here side = iota
	atSource
)

// maxKeys bounds the keys that a comparison holds, at about 60 bytes each.
const maxKeys = 4 << 20

var errTooManyKeys = errors.New("too many keys are compacted differently on the two sides to compare them; verify again after both cleaners have run")

// version is a key's newest committed record on one side. Zero means that it has none.
type version struct {
	next    types.Offset // the record's offset plus one
	deleted bool
}

func (v version) isLive() bool { return v.next > 0 && !v.deleted }

type keyedRecord struct {
	key [md5.Size]byte
	version
}

// openTxn holds a transaction's records until its marker.
type openTxn struct {
	first   types.Offset
	epoch   int16
	records []keyedRecord
}

// keyComparison compares what a read_committed consumer would end up with on each side of a
// compacted partition. Each side compacts on its own, so their records cannot be compared one to one.
type keyComparison struct {
	// Offsets in [from, to) are compared. A key that is written again at or above to is left out.
	from, to types.Offset
	keys     map[[md5.Size]byte][2]version
	open     [2]map[types.ProducerID]*openTxn
	next     [2]types.Offset
	// ended has the producers with a marker at the source at or above to.
	ended map[types.ProducerID]bool
	// unmarked has the first offset of each transaction here that is followed by another without a marker.
	unmarked []types.Offset
}

func newKeyComparison(from, to types.Offset) *keyComparison {
	return &keyComparison{
		from: from, to: to, keys: map[[md5.Size]byte][2]version{}, ended: map[types.ProducerID]bool{},
		open: [2]map[types.ProducerID]*openTxn{{}, {}},
	}
}

// add takes a side's next batch with its decoded records. It ignores a batch that it has seen.
func (c *keyComparison) add(s side, raw []byte, records map[types.Offset]batch.Record) error {
	h := mustHeader(raw)
	if h.NextOffset() <= c.next[s] {
		return nil
	}
	c.next[s] = h.NextOffset()
	if h.IsControl() {
		return c.addMarker(s, &h, raw)
	}
	var keyed []keyedRecord
	for offset, r := range records {
		if r.Key != nil && offset >= c.from {
			keyed = append(keyed, keyedRecord{md5.Sum(r.Key), version{next: offset + 1, deleted: r.Value == nil}})
		}
	}
	if !h.IsTransactional() || len(keyed) == 0 {
		return c.commit(s, keyed, false)
	}
	t := c.open[s][h.ProducerID]
	if t != nil && t.epoch != h.ProducerEpoch && s == here {
		c.unmarked, t = append(c.unmarked, t.first), nil
	}
	if t == nil {
		t = &openTxn{first: h.BaseOffset, epoch: h.ProducerEpoch}
		c.open[s][h.ProducerID] = t
	}
	t.records = append(t.records, keyed...)
	return nil
}

func (c *keyComparison) addMarker(s side, h *batch.Header, raw []byte) error {
	if h.RecordsCount == 0 {
		return nil // emptied by compaction
	}
	m, err := batch.ParseMarker(raw)
	if err != nil || m.Kind != batch.Commit && m.Kind != batch.Abort {
		return err
	}
	late := h.BaseOffset >= c.to
	if late && s == atSource {
		c.ended[h.ProducerID] = true
	}
	t := c.open[s][h.ProducerID]
	delete(c.open[s], h.ProducerID)
	if t == nil || m.Kind == batch.Abort {
		return nil
	}
	return c.commit(s, t.records, late)
}

// commit applies records. late says that their marker is beyond the compared range.
func (c *keyComparison) commit(s side, records []keyedRecord, late bool) error {
	for _, r := range records {
		versions, known := c.keys[r.key]
		if late || r.next > c.to {
			r.next = c.to + 1
		}
		if r.next > versions[s].next && (known || r.next <= c.to || len(c.keys) < maxKeys/2) {
			versions[s] = r.version
			c.keys[r.key] = versions
		}
	}
	if len(c.keys) > maxKeys {
		// Forgetting equal keys only hides a later tombstone that one side alone has.
		maps.DeleteFunc(c.keys, func(_ [md5.Size]byte, v [2]version) bool { return v[here] == v[atSource] })
		if len(c.keys) > maxKeys*3/4 {
			return errTooManyKeys
		}
	}
	return nil
}

// difference describes what differs at or above an offset, or returns "". With promoted set, a
// key that only the source has is not a difference: it may have been deleted here since.
func (c *keyComparison) difference(from types.Offset, promoted bool) string {
	var offsets [2][]types.Offset
	for _, v := range c.keys {
		newest := max(v[here].next, v[atSource].next)
		switch {
		case v[here] == v[atSource], newest > c.to, newest <= from:
		case v[here].isLive() && v[here].next == newest:
			offsets[here] = append(offsets[here], newest-1)
		case v[atSource].isLive() && !promoted:
			offsets[atSource] = append(offsets[atSource], v[atSource].next-1)
		case v[here].isLive():
			offsets[here] = append(offsets[here], v[here].next-1)
		}
	}
	unmarked := slices.Clone(c.unmarked)
	for id, t := range c.open[here] {
		if theirs := c.open[atSource][id]; t.first >= from && t.first < c.to && !c.ended[id] && (theirs == nil || theirs.first > t.first) {
			unmarked = append(unmarked, t.first)
		}
	}
	switch {
	case len(unmarked) > 0:
		return fmt.Sprintf("the transaction at offset %d has ended at the source, and its marker is missing here", slices.Min(unmarked))
	case len(offsets[here]) > 0:
		return fmt.Sprintf("%s here that the source does not have, the first at offset %d", phrase.Count(len(offsets[here]), "live key"), slices.Min(offsets[here]))
	case len(offsets[atSource]) > 0:
		return fmt.Sprintf("%s at the source missing here, the first at offset %d", phrase.Count(len(offsets[atSource]), "live key"), slices.Min(offsets[atSource]))
	}
	return ""
}
