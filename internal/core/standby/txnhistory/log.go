package txnhistory

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// Key names one committed offset.
type Key struct {
	Group string
	types.TopicPartition
}

// Value is a committed offset. Offset is NoOffset if the group has none.
type Value struct {
	Offset   types.Offset
	Epoch    types.LeaderEpoch
	Metadata string
	// Position is the record's own offset. As in Kafka, the later record of two wins,
	// even if the earlier one's transaction commits afterwards.
	Position types.Offset
}

// Commit is one offset record or tombstone.
type Commit struct {
	Key
	Value
}

// Batch is one record batch of the offsets topic.
type Batch struct {
	Base, Next  types.Offset
	LeaderEpoch types.LeaderEpoch
	// Compacted reports that the cleaner has removed records from the batch.
	Compacted bool
	Kind      Kind
	Producer  types.ProducerID
	Epoch     int16
	Commits   []Commit
}

// Kind is what a batch holds.
type Kind int

// The kinds of batches.
const (
	Plain Kind = iota
	Transactional
	CommitMarker
	AbortMarker
)

// Log is one partition of the source's offsets topic: a snapshot at From, and the
// changes to transactional offsets since.
type Log struct {
	From, End types.Offset
	LastEpoch types.LeaderEpoch
	// Loaded reports that End has reached a high watermark since the last compacted batch.
	// Before that, the snapshot may lack offsets whose newer record is still unread.
	Loaded   bool
	LoadedAt types.Offset
	// ExactFrom is the offset below which compaction may have removed intermediate states.
	ExactFrom types.Offset

	Snapshot map[Key]Value
	// LastTxn has the offsets that transactions manage, with the newest such record's position.
	LastTxn map[Key]types.Offset
	Entries []entry
	Size    int // entries and their commits
	Open    map[types.ProducerID]entry
	Older   map[types.ProducerID]olderTxn
}

// entry is a transaction or a plain commit; it takes effect at offset At.
type entry struct {
	At, First, Last types.Offset
	Transactional   bool
	Producer        types.ProducerID
	Epoch           int16
	Commits         []Commit
}

// olderTxn is a producer's last commit in the snapshot.
type olderTxn struct {
	Epoch int16
	At    types.Offset
}

// maxOlder bounds the producers remembered below From; the least recent are taken as finished.
const maxOlder = 10_000

// NewLog returns a log that is read from its start offset.
func NewLog(start types.Offset) *Log {
	return &Log{
		From: start, End: start, LastEpoch: types.NoLeaderEpoch, LoadedAt: types.NoOffset,
		Snapshot: map[Key]Value{}, LastTxn: map[Key]types.Offset{},
		Open: map[types.ProducerID]entry{}, Older: map[types.ProducerID]olderTxn{},
	}
}

// Append applies the batches of one fetch response.
func (l *Log) Append(batches []Batch, highWatermark types.Offset) {
	if l.LoadedAt < 0 {
		l.LoadedAt = highWatermark
	}
	for _, b := range batches {
		if b.Next <= l.End {
			continue
		}
		if b.Compacted || b.Base > l.End {
			l.ExactFrom, l.LoadedAt = highWatermark, highWatermark
		}
		l.apply(b)
		l.End, l.LastEpoch = b.Next, b.LeaderEpoch
	}
	l.Loaded = l.End >= l.LoadedAt
	l.fold(func(at types.Offset) bool { return at < l.ExactFrom })
}

func (l *Log) apply(b Batch) {
	txn, open := l.Open[b.Producer]
	switch b.Kind {
	case Plain:
		var kept []Commit
		for _, c := range b.Commits {
			if _, managed := l.LastTxn[c.Key]; managed {
				kept = append(kept, c)
			} else {
				l.store(c)
			}
		}
		l.add(entry{At: b.Base, Commits: kept})
	case Transactional:
		if len(b.Commits) == 0 {
			return
		}
		if !open {
			txn = entry{Transactional: true, Producer: b.Producer, Epoch: b.Epoch, First: b.Base}
		}
		txn.Last, txn.Commits = b.Base, append(txn.Commits, b.Commits...)
		l.Open[b.Producer] = txn
		for _, c := range b.Commits {
			l.LastTxn[c.Key] = c.Position
		}
	case CommitMarker:
		txn.At = b.Base
		l.add(txn)
		delete(l.Open, b.Producer)
	case AbortMarker:
		delete(l.Open, b.Producer)
	}
}

func (l *Log) add(e entry) {
	if len(e.Commits) > 0 {
		l.Entries = append(l.Entries, e)
		l.Size += 1 + len(e.Commits)
	}
}

// store applies a commit to the snapshot.
func (l *Log) store(c Commit) {
	if c.Position < l.Snapshot[c.Key].Position {
		return
	}
	if l.Snapshot[c.Key] = c.Value; c.Offset < 0 {
		delete(l.Snapshot, c.Key)
	}
	if c.Position > l.LastTxn[c.Key] {
		delete(l.LastTxn, c.Key)
	}
}

// fold moves the oldest entries into the snapshot for as long as old holds.
func (l *Log) fold(old func(at types.Offset) bool) {
	for len(l.Entries) > 0 && old(l.Entries[0].At) {
		e := l.Entries[0]
		for _, c := range e.Commits {
			l.store(c)
		}
		if e.Transactional {
			l.Older[e.Producer] = olderTxn{e.Epoch, e.At}
		}
		l.Entries[0] = entry{}
		l.From, l.Entries, l.Size = e.At+1, l.Entries[1:], l.Size-1-len(e.Commits)
	}
	if len(l.Older) > 2*maxOlder {
		newest := slices.SortedFunc(maps.Values(l.Older), func(a, b olderTxn) int { return cmp.Compare(b.At, a.At) })
		maps.DeleteFunc(l.Older, func(_ types.ProducerID, o olderTxn) bool { return o.At <= newest[maxOlder].At })
	}
}

// offsetsAt returns the transactional offsets as they would be if the log ended at end. It adds to deleted
// what each tombstone has replaced.
func (l *Log) offsetsAt(end types.Offset, deleted map[Key]Value) map[Key]Value {
	out := make(map[Key]Value, len(l.LastTxn))
	for key := range l.LastTxn {
		v, ok := l.Snapshot[key]
		if !ok {
			v = Value{Offset: types.NoOffset, Epoch: types.NoLeaderEpoch}
		}
		out[key] = v
	}
	for _, e := range l.Entries {
		if e.At >= end {
			break
		}
		for _, c := range e.Commits {
			if v, managed := out[c.Key]; managed && c.Position >= v.Position {
				out[c.Key] = c.Value
				if c.Offset < 0 && v.Offset >= 0 {
					deleted[c.Key] = v
				}
			}
		}
	}
	return out
}

// facts describes the log like a mirrored partition, with all times unknown. Its transactions
// are left out if none of them consumes one of the partitions.
func (l *Log) facts(tp types.TopicPartition, partitions map[types.TopicPartition]int) mirror.TxnFacts {
	f := mirror.TxnFacts{TopicPartition: tp, From: l.From, End: l.End, CompleteAt: -1, FromKnown: mirror.Never, Older: map[types.ProducerID]int16{}}
	consumes := func(key Key) bool { _, ok := partitions[key.TopicPartition]; return ok }
	if !slices.ContainsFunc(slices.Collect(maps.Keys(l.LastTxn)), consumes) {
		return f
	}
	for id, o := range l.Older {
		f.Older[id] = o.Epoch
	}
	for key := range l.LastTxn {
		if v, ok := l.Snapshot[key]; ok && len(l.Older) > 0 {
			f.OlderInputs = append(f.OlderInputs, mirror.Input{TopicPartition: key.TopicPartition, Offset: v.Offset})
		}
	}
	for _, e := range l.Entries {
		if !e.Transactional {
			continue
		}
		end := mirror.TxnEnd{Producer: e.Producer, Epoch: e.Epoch, DataEpoch: e.Epoch, First: e.First, Last: e.Last, At: e.At, Commit: true}
		for _, c := range e.Commits {
			end.Inputs = append(end.Inputs, mirror.Input{TopicPartition: c.TopicPartition, Offset: c.Offset})
		}
		f.Ends = append(f.Ends, end)
	}
	for _, id := range slices.Sorted(maps.Keys(l.Open)) {
		e := l.Open[id]
		f.Open = append(f.Open, mirror.TxnOpen{Producer: id, Epoch: e.Epoch, First: e.First, Last: e.Last})
	}
	return f
}
