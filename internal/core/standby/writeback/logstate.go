package writeback

import (
	"crypto/sha256"
	"encoding/binary"
	"maps"

	"tidemark/internal/core/types"
)

// Kind is what a log holds at an offset.
type Kind int8

// Gap is an offset without a record.
const (
	Gap Kind = iota
	Data
	Commit
	Abort
)

func (k Kind) String() string {
	return [...]string{"nothing", "a record", "a commit marker", "an abort marker"}[k]
}

// Entry is one offset of a log, without its content.
type Entry struct {
	Kind          Kind
	Producer      types.ProducerID
	Transactional bool
	// Filler is set for a return's filler marker at its intended offset.
	Filler bool
}

// ProducerState is what Kafka checks a producer's next batch or marker against.
type ProducerState struct {
	Epoch int16
	// Sequence is the next sequence number in that epoch.
	Sequence int32
	// CoordinatorEpoch is that of the last marker.
	CoordinatorEpoch int32
	// Merged is set if the open transaction holds one that is committed here, and Complete if no record has followed that.
	Merged, Complete bool
}

// FillerRecords is the local producer in LogState.Open for a transaction of filler records.
const FillerRecords types.ProducerID = -2

// LastEpoch is the highest epoch that a return gives a producer. Near the int16 limit, a
// coordinator would replace the producer id.
const LastEpoch = 32_000

// LogState is the state of a Kafka partition at an offset. It follows from the two logs alone,
// so a copy resumes by reading them.
type LogState struct {
	// Next is the next offset, and Clean the last one at which no transaction was open.
	Next, Clean types.Offset
	// Producers holds what Kafka has seen of each producer.
	Producers map[types.ProducerID]ProducerState
	// Open maps each producer with an open transaction in Kafka to the local producer it stands
	// in for, or to NoProducer if that transaction's records have been removed here.
	Open map[types.ProducerID]types.ProducerID
}

// NewLogState returns the state before anything is written at an offset.
func NewLogState(at types.Offset) LogState {
	return LogState{Next: at, Clean: at, Producers: map[types.ProducerID]ProducerState{}, Open: map[types.ProducerID]types.ProducerID{}}
}

// Clone returns an independent copy.
func (l LogState) Clone() LogState {
	l.Producers, l.Open = maps.Clone(l.Producers), maps.Clone(l.Open)
	return l
}

// Advance moves to an offset.
func (l *LogState) Advance(to types.Offset) {
	if l.Next = to; len(l.Open) == 0 {
		l.Clean = to
	}
}

// NextProducer returns a producer id and epoch for a new transaction. No two transactions share
// both, so Kafka rejects a late marker instead of applying it to a later transaction.
func (l *LogState) NextProducer(p Producers) (types.ProducerID, int16) {
	for n := 0; ; n++ {
		id := p.StandIn(n)
		state, used := l.Producers[id]
		switch _, open := l.Open[id]; {
		case open:
		case !used:
			return id, 0
		case state.Epoch < LastEpoch:
			return id, state.Epoch + 1
		}
	}
}

// StandIn returns the lowest Kafka producer whose open transaction stands in for a local producer's.
func (l *LogState) StandIn(local types.ProducerID) (id types.ProducerID, found bool) {
	for kafka, p := range l.Open {
		if p == local && (!found || kafka < id) {
			id, found = kafka, true
		}
	}
	return id, found
}

// IsBlank reports whether a local entry has no effect on readers: a gap, or a marker that ends nothing.
func (l *LogState) IsBlank(local Entry) bool {
	if local.Kind == Gap || local.Kind == Data {
		return local.Kind == Gap
	}
	_, open := l.StandIn(local.Producer)
	return !open
}

// Skip reports whether a filler may stand for a local entry. For a commit marker it may, and the transaction
// at Kafka must then be committed later.
func (l *LogState) Skip(local Entry) bool {
	if id, open := l.StandIn(local.Producer); open && local.Kind == Commit {
		l.setMerged(id, true, true)
		return true
	}
	return l.IsBlank(local)
}

// End records the end of a producer's transaction at Kafka.
func (l *LogState) End(id types.ProducerID) {
	delete(l.Open, id)
	if l.Producers[id].Merged {
		l.setMerged(id, false, false)
	}
}

func (l *LogState) setMerged(id types.ProducerID, merged, complete bool) {
	state := l.Producers[id]
	state.Merged, state.Complete = merged, complete
	l.Producers[id] = state
}

// FenceFillers raises the epoch of the next filler markers, so that Kafka rejects the late ones of an earlier writer.
func (l *LogState) FenceFillers(p Producers) {
	id, _ := p.Filler(l.Next)
	if state, used := l.Producers[id]; used && state.Epoch < LastEpoch {
		state.Epoch++
		l.Producers[id] = state
	}
}

// Match reports whether two entries at one offset mean the same to a reader, given equal
// content, and tracks their transactions. removed accepts a local gap in place of a record.
func (l *LogState) Match(kafka, local Entry, removed bool) bool {
	removed = removed && local.Kind == Gap
	owner, open := l.Open[kafka.Producer]
	known := open && owner != types.NoProducer
	if kafka.Kind != Data {
		ok := removed || l.IsBlank(local) && (kafka.Kind == Abort || local.Kind == Commit)
		switch state := l.Producers[kafka.Producer]; {
		case kafka.Filler:
			ok = l.Skip(local)
		case state.Merged && kafka.Kind != Commit:
			ok = false
		case state.Complete && l.IsBlank(local):
			ok = true
		case known:
			ok = local.Kind == kafka.Kind && local.Producer == owner
		}
		l.End(kafka.Producer)
		return ok
	}
	switch {
	case removed:
		if kafka.Transactional && !open {
			l.Open[kafka.Producer] = types.NoProducer
		}
	case local.Kind != Data || local.Transactional != kafka.Transactional:
		return false
	case kafka.Transactional && known:
		if l.Producers[kafka.Producer].Complete {
			l.setMerged(kafka.Producer, true, false)
		}
		return owner == local.Producer
	case kafka.Transactional:
		l.Open[kafka.Producer] = local.Producer
	}
	return true
}

// Producers is the first of the 2³² producer ids of one return. Kafka counts its own up from zero.
type Producers types.ProducerID

// ProducersOf derives the ids from a return's id, so that every node uses the same.
func ProducersOf(returnID string) Producers {
	sum := sha256.Sum256([]byte(returnID))
	return Producers(binary.BigEndian.Uint32(sum[:])>>1|1<<30) << 32
}

// IsStandIn reports whether an id may be one of a return's or a restore's.
func IsStandIn(id types.ProducerID) bool { return id >= 1<<62 }

// RangeOf returns the first of the 2³² ids that an id belongs to.
func RangeOf(id types.ProducerID) Producers { return Producers(id >> 32 << 32) }

// HeaderReplayed is the last header of a record that a replay has written. Its value is the vault entry's id.
const HeaderReplayed = "tidemark.origin.vault-entry"

// Owns reports whether an id is one of the return's.
func (p Producers) Owns(id types.ProducerID) bool { return Producers(id)>>32 == p>>32 }

const sparseBit = 1 << 30

// Sparse returns the ids for the part of a log that gets filler records. The rest cannot use them, because
// compaction removes the evidence of their epochs and sequences.
func (p Producers) Sparse() Producers { return p | sparseBit }

// Closing returns the ids for the one record that follows that part.
func (p Producers) Closing() Producers { return p.Sparse() + sparseBit/2 }

// Plain writes the records outside transactions.
func (p Producers) Plain() types.ProducerID { return types.ProducerID(p) }

// Padding writes the records that raise a log start.
func (p Producers) Padding() types.ProducerID { return types.ProducerID(p) + 1 }

// StandIn is the nth producer of transactions.
func (p Producers) StandIn(n int) types.ProducerID {
	return types.ProducerID(p) + 2 + types.ProducerID(n)
}

// Filler returns the producer and coordinator epoch of the marker that fills an offset. They
// encode that offset, so a marker that lands elsewhere is recognized.
func (p Producers) Filler(at types.Offset) (types.ProducerID, int32) {
	return types.ProducerID(p) + 1<<31 + types.ProducerID(at>>31), int32(at & (1<<31 - 1))
}

// IsFiller reports whether a marker at an offset is that offset's filler, of any return.
func IsFiller(producer types.ProducerID, coordinatorEpoch int32, at types.Offset) bool {
	id, stamp := Producers(producer>>32<<32 | 1<<62).Filler(at)
	return producer&^sparseBit == id && coordinatorEpoch == stamp
}
