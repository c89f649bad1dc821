package history

import (
	"encoding/json"
	"strconv"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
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
		if s.extended && s.topics[id] != nil {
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

// SeeSourceStart takes the source's log start of a partition that this node leads.
func (s *Store) SeeSourceStart(id meta.PartitionID, start types.Offset) {
	s.replicasMu.Lock()
	r := s.replicas[id]
	s.replicasMu.Unlock()
	if r == nil {
		return
	}
	r.mu.Lock()
	if !r.open.Leads || r.hasSourceStart && r.sourceStart == start {
		r.mu.Unlock()
		return
	}
	r.sourceStart, r.hasSourceStart = start, true
	r.unlockChanged()
}

// recordSourceStart keeps the source's log start only while the replica leads, because a follower does not see it change.
func (s *Store) recordSourceStart(r *Replica, o observed) {
	key := sourceStartKeys + partitionKey(r.id)
	switch {
	case !o.open.Leads:
		s.journal.set(key, "")
	case o.hasSourceStart && s.extended:
		s.journal.set(key, strconv.FormatInt(int64(o.sourceStart), 10))
	}
}

// SourceStart returns the source's log start of a partition, if this node led it and had seen that.
func (p *Past) SourceStart(id meta.PartitionID) (types.Offset, bool) {
	start, err := strconv.ParseInt(p.state[sourceStartKeys+partitionKey(id)], 10, 64)
	return types.Offset(start), err == nil
}
