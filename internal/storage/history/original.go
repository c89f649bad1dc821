package history

import (
	"cmp"
	"encoding/json"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

// Original is a topic as the source has it. The copy can have other settings and replicas.
type Original struct {
	// Configs are the settings that are set on the topic, including those that the mirror excludes.
	Configs  map[string]string `json:"configs"`
	Replicas int16             `json:"replicas"`
}

// SeeOriginal takes the source's version of a mirrored topic, which has the given id here.
func (s *Store) SeeOriginal(topic types.TopicID, o Original) {
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	s.inbox.originals[topic] = o
}

func (s *Store) recordOriginals(originals map[types.TopicID]Original) {
	for id, o := range originals {
		if s.topics[id] != nil {
			s.journal.setJSON(originalKeys+id.String(), o)
		}
	}
}

// Original returns the source's version of a topic, or nil if it had not been recorded.
func (p *Past) Original(topic types.TopicID) *Original {
	o := new(Original)
	if json.Unmarshal([]byte(p.state[originalKeys+topic.String()]), o) != nil {
		return nil
	}
	return o
}

// SourceRange is a partition at the source, as its leader here last saw it.
type SourceRange struct {
	Start types.Offset `json:"start"`
	// End is 0 unless the source had records that the leader had not copied for a whole poll.
	End types.Offset `json:"end,omitempty"`
	// Unreachable is set while the partition's leader at the source does not respond, or the copy has stopped for another reason.
	Unreachable bool `json:"unreachable,omitempty"`
}

// SeeSource takes the source's log start and end of a partition. Both are -1 while it is unreachable.
func (s *Store) SeeSource(id meta.PartitionID, start, end types.Offset) {
	s.replicasMu.Lock()
	r := s.replicas[id]
	s.replicasMu.Unlock()
	if r == nil {
		return
	}
	r.mu.Lock()
	next := SourceRange{Start: start, Unreachable: start < 0}
	if r.source != nil && next.Unreachable {
		next.Start = r.source.Start
	}
	if pending := cmp.Or(r.sourceEnd, end); pending > r.end && end > r.end {
		next.End = pending
	}
	r.sourceEnd = max(end, 0)
	if !r.open.Leads || r.source != nil && *r.source == next {
		r.mu.Unlock()
		return
	}
	if r.source != nil && next.Start > r.source.Start {
		r.noteSourceMove(next.Start)
	}
	r.source = new(next)
	r.unlockChanged()
}

// sourceMove is a rise of the source's log start. before is the last recorded time without it.
type sourceMove struct {
	start  types.Offset
	before types.Millis
}

func (r *Replica) noteSourceMove(start types.Offset) {
	if start <= r.seen.Start {
		return
	}
	if len(r.ahead) == maxDeletions {
		r.ahead[maxDeletions-1].start = start
		return
	}
	r.ahead = append(r.ahead, sourceMove{start, types.Millis(r.store.recorded.Load())})
}

// followSource returns the last recorded time at which both clusters had the records of a deletion.
// A restore at the source leaves out what the source had deleted, although this log still had it.
func (r *Replica) followSource(d log.Deletion) types.Millis {
	before := types.Millis(r.store.recorded.Load())
	if i := slices.IndexFunc(r.ahead, func(m sourceMove) bool { return m.start > d.From }); i >= 0 {
		before = r.ahead[i].before
	}
	r.ahead = slices.DeleteFunc(r.ahead, func(m sourceMove) bool { return m.start <= d.To })
	return before
}

// recordSourceRange keeps the source's range only while the replica leads, because a follower does not see it change.
func (s *Store) recordSourceRange(r *Replica, o observed) {
	key := sourceRangeKeys + partitionKey(r.id)
	switch {
	case !o.open.Leads:
		s.journal.set(key, "")
	case o.source != nil:
		s.journal.setJSON(key, o.source)
	}
}

// Source returns the source's range of a partition, or nil unless this node led it and had seen that.
func (p *Past) Source(id meta.PartitionID) *SourceRange {
	seen := new(SourceRange)
	if json.Unmarshal([]byte(p.state[sourceRangeKeys+partitionKey(id)]), seen) != nil {
		return nil
	}
	return seen
}
