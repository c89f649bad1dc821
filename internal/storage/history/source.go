package history

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
)

// Topic is a mirrored topic at one time.
type Topic struct {
	ID         types.TopicID `json:"id"`
	Mirror     string        `json:"mirror"`
	Name       string        `json:"name"`
	Partitions int32         `json:"partitions"`
	// ReplicationFactor and MinISR are this cluster's.
	ReplicationFactor int `json:"replicationFactor"`
	MinISR            int `json:"minIsr"`
	// Configs has the source's retention also where this standby applies another.
	Configs map[string]string `json:"configs,omitempty"`
	// SourceID is the id at the source, if that differs from ID.
	SourceID types.TopicID `json:"sourceId,omitzero"`
	// Deleted is set once the source has deleted the topic.
	Deleted bool `json:"deleted,omitempty"`
}

// HasOffsetsOf reports whether offsets that were committed for a topic id refer to this topic's records.
func (t Topic) HasOffsetsOf(id types.TopicID) bool {
	return id.IsZero() || id == t.ID || id == t.SourceID
}

// mirroredName is a topic name in one mirror.
type mirroredName struct{ mirror, topic string }

type seenTopic struct {
	Topic
	entry *meta.Topic
	// node is the configuration whose inherited defaults are in Configs.
	node *config.Broker
	// settings are the source's, and local this cluster's.
	settings, local config.Topic
	// deletion is nil unless the node has seen the source delete the topic.
	deletion *seenDeletion
}

func (s *Store) loadSource() {
	for _, value := range withPrefix(s.journal.state, topicKeys) {
		if t := new(seenTopic); json.Unmarshal([]byte(value), &t.Topic) == nil {
			t.settings = s.o.Config.Topic(t.Configs)
			s.topics[t.ID] = t
		}
	}
}

// recordTopics compares the mirrored topics with those recorded last.
func (s *Store) recordTopics(image *meta.Image, now types.Millis) {
	mirrored, justDeleted := map[types.TopicID]bool{}, map[mirroredName]*seenTopic{}
	if len(*s.windows.Load()) > 0 {
		for t := range image.Topics() {
			if rec, _ := image.Partition(t.ID, 0); rec != nil && rec.IsMirror() && s.window(rec.Mirror.Name, t.Record.Name) > 0 {
				mirrored[t.ID] = true
				old := s.topics[t.ID]
				s.recordTopic(t, rec, now)
				if next := s.topics[t.ID]; old != nil && !old.Deleted && next.Deleted {
					justDeleted[mirroredName{next.Mirror, next.Name}] = next
				}
			}
		}
	}
	s.noteDeletions(justDeleted)
	gone := map[mirroredName]bool{}
	for id, t := range s.topics {
		if !mirrored[id] {
			if !image.Known(id) {
				gone[mirroredName{t.Mirror, t.Name}] = true
			}
			delete(s.topics, id)
			s.journal.set(originalKeys+id.String(), "")
			s.journal.set(topicKeys+id.String(), "")
		}
	}
	s.dropUnnamedOffsets(gone)
}

func (s *Store) recordTopic(t *meta.Topic, first *meta.PartitionRecord, now types.Millis) {
	old, deleted := s.topics[t.ID], sourceloss.IsOrphan(first)
	sourceID := first.Mirror.SourceTopicID
	if sourceID == t.ID {
		sourceID = types.TopicID{}
	}
	node := s.o.Config.Current()
	if old != nil && old.entry == t && old.node == node && old.Deleted == deleted && old.SourceID == sourceID &&
		old.Mirror == first.Mirror.Name {
		return
	}
	next := &seenTopic{entry: t, node: node, Topic: s.describe(t, first)}
	next.Deleted = deleted
	if old != nil && deleted {
		next.deletion = old.deletion
	}
	next.settings, next.local = s.o.Config.Topic(next.Configs), s.o.Config.Topic(t.Record.Configs)
	s.topics[t.ID] = next
	s.journal.setJSON(topicKeys+t.ID.String(), next.Topic)
	if old != nil {
		s.assessTopic(old, next, now)
	}
}

func (s *Store) recordACLs(mirror string, bindings []acl.Binding, now types.Millis) {
	bindings = append([]acl.Binding{}, bindings...) // "[]" says that the source has none
	slices.SortFunc(bindings, acl.Compare)
	text, _ := json.Marshal(bindings) // plain structs
	old := s.journal.state[aclKeys+mirror]
	if old == string(text) {
		return
	}
	s.journal.set(aclKeys+mirror, string(text))
	ours := s.writerSince(mirror, s.lastPolled(mirror, ACLs))
	removed := slices.DeleteFunc(decodeACLs(old), func(b acl.Binding) bool {
		_, found := slices.BinarySearchFunc(bindings, b, acl.Compare)
		return found || removesACL(ours, b)
	})
	for _, b := range removed {
		s.notice(Notice{Mirror: mirror, Kind: ACLsRemoved, Before: s.staleSince(mirror, ACLs), Follower: !s.isController(), Detail: "ACLs were removed, such as " + removed[0].String()},
			b.ID(), 1, now)
	}
}

func decodeACLs(value string) (bindings []acl.Binding) {
	_ = json.Unmarshal([]byte(value), &bindings) // empty if none were recorded
	return bindings
}

// expireSource forgets the groups, points and ACLs of mirrors whose history is off.
func (s *Store) expireSource() {
	s.dropGroups(func(id groupID) bool { return !s.isOn(id.mirror) })
	for key := range withPrefix(s.journal.state, staleKeys) {
		if mirror, _, _ := strings.Cut(key, sep); !s.isOn(mirror) {
			s.journal.set(staleKeys+key, "")
		}
	}
	maps.DeleteFunc(s.polled, func(p poll, _ types.Millis) bool { return !s.isOn(p.mirror) })
	for mirror := range withPrefix(s.journal.state, pointKeys) {
		if !s.isOn(mirror) {
			s.dropPoint(mirror)
		}
	}
	s.expireProgress()
	for mirror := range withPrefix(s.journal.state, aclKeys) {
		if !s.isOn(mirror) {
			s.journal.set(aclKeys+mirror, "")
		}
	}
}
