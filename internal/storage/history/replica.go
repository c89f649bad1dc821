package history

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// mark is the part of a replica's state that changes with its traffic.
type mark struct {
	Start, High, Cleaned types.Offset
	// Removal is the last removal that had happened. Later ones have the segments of this state.
	Removal   types.Millis
	Unchecked bool
}

func (m mark) encode() string {
	b := make([]byte, 0, 32)
	for _, v := range []int64{int64(m.Start), int64(m.High - m.Start), int64(m.Cleaned), int64(m.Removal)} {
		b = binary.AppendVarint(b, v)
	}
	if m.Unchecked {
		b = append(b, 1)
	}
	return string(b)
}

func decodeMark(value string) (m mark, ok bool) {
	d := decoder{rest: []byte(value)}
	m.Start = types.Offset(d.int())
	m.High, m.Cleaned, m.Removal = m.Start+types.Offset(d.int()), types.Offset(d.int()), types.Millis(d.int())
	m.Unchecked = d.more()
	return m, !d.bad
}

// replicaInfo is the part of a replica's state that rarely changes.
type replicaInfo struct {
	Mirror string `json:"mirror"`
	Topic  string `json:"topic"`
	// Since is the earliest time that can be restored, and Limit the reason if it was raised.
	Since types.Millis `json:"since"`
	Limit string       `json:"limit,omitempty"`
	// Gone is when the replica left this node, or 0.
	Gone        types.Millis  `json:"gone,omitempty"`
	Epochs      []epoch.Entry `json:"epochs,omitempty"`
	Truncations []truncation  `json:"truncations,omitempty"`
	// OutOfSync is set while the replica is not in the ISR.
	OutOfSync bool `json:"outOfSync,omitempty"`
	// Purged is the last purge's point. Purging is set until the log has reached it.
	Purged  meta.PurgePoint `json:"purged,omitzero"`
	Purging bool            `json:"purging,omitempty"`
}

// truncation says that the records from Offset on were replaced at some time.
type truncation struct {
	At     types.Millis `json:"at"`
	Offset types.Offset `json:"offset"`
}

// The values of replicaInfo.Limit.
const (
	LimitSpace = "space"
	LimitPurge = "purge"
	// LimitError means that removed segments could not be kept.
	LimitError = "error"
)

// Log is an open replica, as its partition shows it to the history.
type Log struct {
	*log.Log
	Record *meta.PartitionRecord
	Leads  bool
	// Do runs a function as the log's owner.
	Do func(context.Context, func() error) error
}

// Replica follows one mirrored replica. The log's owner calls its exported methods.
type Replica struct {
	store *Store
	id    meta.PartitionID

	mu sync.Mutex // guards the following
	observed
	removal types.Millis // the newest
	// erased is the log start at the last purge. No segment below it is kept.
	erased  types.Offset
	isDirty bool
	// sourceEnd is the source's log end at the previous poll.
	sourceEnd types.Offset

	// Store.mu guards the following. info.Since is 0 while nothing is recorded.
	info           replicaInfo
	recorded       mark
	recordedEpochs *epoch.History
}

// observed is what a log's owner has reported.
type observed struct {
	// open.Log is nil while the replica is not on this node.
	open     Log
	attached bool // since the node started
	seen     mark
	end      types.Offset
	size     int64
	epochs   *epoch.History
	// source is what the replica has seen since it last became the leader, or nil.
	source *SourceRange
	// ahead lists the moves of the source's log start that this log has not followed yet, oldest first.
	ahead []sourceMove
	events
}

// events are what has happened to a log since the last Record.
type events struct {
	deletions []deletion
	// shrank says that the log has lost committed records. They are in a removal, unless it was truncated.
	shrank, truncated bool
	truncatedAt       types.Offset
}

type deletion struct {
	log.Deletion
	before types.Millis
}

func partitionKey(id meta.PartitionID) string { return fmt.Sprintf("%s-%d", id.Topic, id.Number) }

func parsePartitionKey(key string) (meta.PartitionID, bool) {
	i := strings.LastIndexByte(key, '-')
	topic, errTopic := types.ParseTopicID(key[:max(i, 0)])
	n, err := strconv.ParseInt(key[i+1:], 10, 32)
	return meta.PartitionID{Topic: topic, Number: int32(n)}, err == nil && errTopic == nil
}

func (s *Store) loadReplicas() {
	for key, value := range withPrefix(s.journal.state, replicaKeys) {
		if id, ok := parsePartitionKey(key); ok {
			r := s.replica(id)
			r.recorded, _ = decodeMark(s.journal.state[markKeys+key])
			r.removal = max(r.removal, r.recorded.Removal)
			_ = json.Unmarshal([]byte(value), &r.info) // the frame's checksum has covered it
			r.erased = r.info.Purged.Start
		}
	}
}

// replica returns a partition's entry, which it creates if necessary.
func (s *Store) replica(id meta.PartitionID) *Replica {
	s.replicasMu.Lock()
	defer s.replicasMu.Unlock()
	return s.replicaLocked(id)
}

func (s *Store) replicaLocked(id meta.PartitionID) *Replica {
	r := s.replicas[id]
	if r == nil {
		r = &Replica{store: s, id: id, removal: s.removals.newest(id)}
		s.replicas[id] = r
	}
	return r
}

func (s *Store) allReplicas() []*Replica {
	s.replicasMu.Lock()
	defer s.replicasMu.Unlock()
	return slices.Collect(maps.Values(s.replicas))
}

// Attach starts to follow a log, or takes its new record, which must name a mirror.
func (s *Store) Attach(topic types.TopicID, l Log) *Replica {
	s.replicasMu.Lock()
	r := s.replicaLocked(meta.PartitionID{Topic: topic, Number: l.TopicPartition().Partition})
	r.mu.Lock() // before forget can drop the entry
	s.replicasMu.Unlock()
	r.open, r.attached = l, true
	if !l.Leads {
		r.source = nil
	}
	r.see(l.View())
	r.unlockChanged()
	l.SetArchiver(r)
	return r
}

// Observe takes the log's view after a change.
func (r *Replica) Observe(v log.View) {
	r.mu.Lock()
	if r.open.Log == nil || !r.see(v) {
		r.mu.Unlock()
		return
	}
	r.unlockChanged()
}

func (r *Replica) see(v log.View) (changed bool) {
	m := mark{Start: v.LogStart, High: v.HighWatermark, Cleaned: v.Cleaned, Removal: r.removal, Unchecked: r.open.Unchecked()}
	if v.LogEnd < r.seen.High {
		emptied := v.Size == 0 && r.removal != r.seen.Removal
		if r.shrank = true; !emptied && (!r.truncated || v.LogEnd < r.truncatedAt) {
			r.truncated, r.truncatedAt = true, v.LogEnd
		}
	}
	changed = m != r.seen || v.History != r.epochs
	r.seen, r.end, r.size, r.epochs = m, v.LogEnd, v.Size, v.History
	return changed
}

// unlockChanged releases mu, and has the next Record look at the replica.
func (r *Replica) unlockChanged() {
	was := r.isDirty
	r.isDirty = true
	r.mu.Unlock()
	if !was {
		r.store.replicasMu.Lock()
		r.store.dirty = append(r.store.dirty, r)
		r.store.replicasMu.Unlock()
	}
}

// Detach says that the log has been deleted here.
func (r *Replica) Detach() {
	r.mu.Lock()
	r.open, r.seen, r.shrank = Log{}, mark{}, true
	r.unlockChanged()
}

// wants reports whether a log's history is on. After a failover it stays on until its last mirrored state expires.
func (s *Store) wants(l Log, now types.Millis) bool {
	window := s.window(l.Record.Mirror.Name, l.TopicPartition().Topic)
	if n := len(l.Record.Promotions); !l.Record.IsMirror() && n > 0 {
		return window > 0 && l.Record.Promotions[n-1].At > s.cutoff(now, window)
	}
	return window > 0
}

// mirroredEnd is the offset from which a partition has been written here.
func mirroredEnd(rec *meta.PartitionRecord) types.Offset {
	if rec == nil || rec.IsMirror() || len(rec.Promotions) == 0 {
		return math.MaxInt64
	}
	return rec.Promotions[len(rec.Promotions)-1].LogEnd
}

// Removing implements log.Archiver.
func (r *Replica) Removing(v log.Version) {
	now := r.store.now()
	r.mu.Lock()
	v.Segments = slices.DeleteFunc(v.Segments, func(s log.SegmentFile) bool { return s.End <= r.erased || s.Base >= mirroredEnd(r.open.Record) })
	if r.open.Log == nil || !r.store.wants(r.open, now) || len(v.Segments) == 0 {
		r.mu.Unlock()
		return
	}
	r.removal = max(now, r.removal+1)
	at := r.removal
	r.mu.Unlock()
	r.store.removals.add(r.id, at, now, v)
}

// maxDeletions bounds the deletions that one replica keeps for the next Record.
const maxDeletions = 64

// Deleting implements log.Archiver.
func (r *Replica) Deleting(d log.Deletion) {
	r.mu.Lock()
	before := r.followSource(d)
	if rec := r.open.Record; rec != nil && rec.IsMirror() {
		if d.To <= rec.Mirror.Backfill.Start { // only the first batch's head, which the source had deleted before the copy
			r.unlockChanged()
			return
		}
		d.Remaining += r.uncopiedBytes(rec.Mirror)
	}
	if n := len(r.deletions); n == maxDeletions {
		d.From = r.deletions[n-1].From
		r.deletions[n-1].Deletion = d
	} else {
		r.deletions = append(r.deletions, deletion{d, before})
	}
	r.unlockChanged()
}

// uncopiedBytes estimates the size of the source's records above the log end, which count towards
// its retention.bytes. The caller holds mu.
func (r *Replica) uncopiedBytes(m *meta.MirrorState) int64 {
	sourceEnd := max(r.sourceEnd, r.store.o.Image().SourceOffsets(r.id, m).End)
	if sourceEnd <= r.end || r.end <= r.seen.Start {
		return 0
	}
	return int64(float64(sourceEnd-r.end) * float64(r.size) / float64(r.end-r.seen.Start))
}
