package txnlog

import (
	"errors"
	"hash/maphash"
	"iter"

	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/types"
)

// minGarbage is the size of outdated entries below which neither a table nor its file is compacted.
const minGarbage = 1 << 20

// table holds the newest instance of each transactional id. Its entries form a log, so the oldest
// ids are at its start and the unsaved changes at its end. It has no pointers for the collector to follow.
type table struct {
	log []byte
	// byID and byProducer have the positions of the current entries. byID is keyed by a 64-bit hash.
	// Should two ids ever share one, the older id becomes unknown, as if it had been evicted.
	byID       map[uint64]int
	byProducer map[types.ProducerID]int
	seed       maphash.Seed
	// liveBytes is the size of the current entries.
	liveBytes int
	// evictFrom is the position before which every current entry has an open transaction.
	evictFrom int
	// compactions changes whenever entries move.
	compactions int
}

func newTable(ids int) *table {
	return &table{byID: make(map[uint64]int, ids), byProducer: make(map[types.ProducerID]int, ids), seed: maphash.MakeSeed()}
}

func (t *table) get(id string) *adoption.Instance {
	at, found := t.byID[maphash.String(t.seed, id)]
	if !found {
		return nil
	}
	e := parseEntry(t.log[at:])
	if string(e.id) != id {
		return nil
	}
	return e.instance()
}

func (t *table) ofProducer(producer types.ProducerID) (string, *adoption.Instance) {
	at, found := t.byProducer[producer]
	if !found {
		return "", nil
	}
	e := parseEntry(t.log[at:])
	return string(e.id), e.instance()
}

// put replaces an id's instance, or removes the id if in is nil.
func (t *table) put(id string, in *adoption.Instance) {
	var value []byte
	if in != nil {
		value = encodeInstance(in)
	}
	at := len(t.log)
	t.log = appendEntry(t.log, id, value)
	t.index(at, parseEntry(t.log[at:]))
	if len(t.log)-t.liveBytes > max(t.liveBytes/2, minGarbage) {
		t.compact()
	}
}

// load makes saved entries the log of an empty table.
func (t *table) load(log []byte) error {
	t.log = log
	for at := 0; at < len(log); {
		e := parseEntry(log[at:])
		if e.size == 0 {
			return errors.New("malformed entry")
		}
		t.index(at, e)
		at += e.size
	}
	return nil
}

// index makes the entry at a position the current one of its id.
func (t *table) index(at int, e entry) {
	key := maphash.Bytes(t.seed, e.id)
	if oldAt, found := t.byID[key]; found {
		old := parseEntry(t.log[oldAt:])
		t.liveBytes -= old.size
		if t.byProducer[old.producer()] == oldAt {
			delete(t.byProducer, old.producer())
		}
	}
	if len(e.value) == 0 {
		delete(t.byID, key)
		return
	}
	t.byID[key], t.byProducer[e.producer()] = at, at
	t.liveBytes += e.size
}

// current yields the current entries from a position on, least recently changed first.
func (t *table) current(from int) iter.Seq2[int, entry] {
	return func(yield func(int, entry) bool) {
		for at := from; at < len(t.log); {
			e := parseEntry(t.log[at:])
			newest, found := t.byID[maphash.Bytes(t.seed, e.id)]
			if found && newest == at && !yield(at, e) {
				return
			}
			at += e.size
		}
	}
}

// compact removes the outdated entries, in place.
func (t *table) compact() {
	end := 0
	for at, e := range t.current(0) {
		if at != end {
			t.byID[maphash.Bytes(t.seed, e.id)], t.byProducer[e.producer()] = end, end
			copy(t.log[end:], t.log[at:at+e.size])
		}
		end += e.size
	}
	t.log, t.evictFrom = t.log[:end], 0
	t.compactions++
}

// evict removes the least recently changed id without an open transaction. It is false if there is none.
func (t *table) evict() bool {
	for at, e := range t.current(t.evictFrom) {
		t.evictFrom = at + e.size
		if len(e.instance().Ongoing) == 0 {
			t.put(string(e.id), nil)
			return true
		}
	}
	return false
}
