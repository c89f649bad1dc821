package history

import (
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/sourceloss"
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
	// Deleted is set once the source has deleted the topic.
	Deleted bool `json:"deleted,omitempty"`
}

type seenTopic struct {
	Topic
	entry *meta.Topic
	// settings are the source's, and local this cluster's.
	settings, local config.Topic
}

func (s *Store) loadSource() {
	for _, value := range withPrefix(s.journal.state, topicKeys) {
		if t := new(seenTopic); json.Unmarshal([]byte(value), &t.Topic) == nil {
			t.settings = s.o.Config.Topic(t.Configs)
			s.topics[t.ID] = t
		}
	}
	for key, value := range withPrefix(s.journal.state, offsetKeys) {
		if parts := strings.SplitN(key, sep, 3); len(parts) == 3 {
			maps.Copy(s.group(groupID{parts[0], parts[2]}).offsets, decodeOffsets(parts[1], value))
		}
	}
}

// recordTopics compares the mirrored topics with those recorded last.
func (s *Store) recordTopics(image *meta.Image, now types.Millis) {
	mirrored := map[types.TopicID]bool{}
	if len(*s.windows.Load()) > 0 {
		for t := range image.Topics() {
			if rec, _ := image.Partition(t.ID, 0); rec != nil && rec.IsMirror() && s.window(rec.Mirror.Name, t.Record.Name) > 0 {
				mirrored[t.ID] = true
				s.recordTopic(t, rec, now)
			}
		}
	}
	for id := range s.topics {
		if !mirrored[id] {
			delete(s.topics, id)
			s.journal.set(topicKeys+id.String(), "")
		}
	}
}

func (s *Store) recordTopic(t *meta.Topic, first *meta.PartitionRecord, now types.Millis) {
	old, deleted := s.topics[t.ID], sourceloss.IsOrphan(first)
	if old != nil && old.entry == t && old.Deleted == deleted && old.Mirror == first.Mirror.Name {
		return
	}
	next := &seenTopic{entry: t, Topic: Topic{
		ID: t.ID, Mirror: first.Mirror.Name, Name: t.Record.Name, Partitions: t.Record.Partitions, Deleted: deleted,
		ReplicationFactor: len(first.Target()), MinISR: first.MinISR, Configs: map[string]string{},
	}}
	maps.Copy(next.Configs, t.Record.Configs)
	maps.Copy(next.Configs, t.Record.SourceRetention)
	next.settings, next.local = s.o.Config.Topic(next.Configs), s.o.Config.Topic(t.Record.Configs)
	s.topics[t.ID] = next
	s.journal.setJSON(topicKeys+t.ID.String(), next.Topic)
	if old != nil {
		s.assessTopic(old, next, now)
	}
}

// Offset is a committed offset.
type Offset struct {
	Offset   types.Offset
	Metadata string
	// HasEpoch is not recorded. Consumers commit a leader epoch, and administration tools do not.
	HasEpoch bool
}

type groupID struct{ mirror, name string }

type seenGroup struct {
	offsets map[types.TopicPartition]Offset
	idle    bool
	// everIdle and everActive cover all polls between two Records.
	everIdle, everActive bool
	// at is the last poll, and whole the last one that had all of offsets.
	at, whole types.Millis
}

// lingerMs is how long offsets stay after the source has removed them. It does so with a deleted
// topic, which the mirror notices later.
const lingerMs types.Millis = 60_000

// linger adds to offsets those that have only just disappeared.
func (g *seenGroup) linger(offsets map[types.TopicPartition]Offset, now types.Millis) {
	if now-g.whole > lingerMs {
		g.whole = now
		return
	}
	n := len(offsets)
	for tp, o := range g.offsets {
		if _, still := offsets[tp]; !still {
			offsets[tp] = o
		}
	}
	if len(offsets) == n {
		g.whole = now
	}
}

func (s *Store) group(id groupID) *seenGroup {
	g := s.groups[id]
	if g == nil {
		g = &seenGroup{offsets: map[types.TopicPartition]Offset{}, at: s.now(), whole: s.now()}
		s.groups[id] = g
	}
	return g
}

func (s *Store) recordGroup(id groupID, next seenGroup, now types.Millis) {
	g := s.group(id)
	if g.linger(next.offsets, now); !maps.Equal(g.offsets, next.offsets) {
		s.assessOffsets(id, g, next, now)
		s.setOffsets(id, g, next.offsets)
	}
	g.idle, g.at = next.idle, next.at
}

func (s *Store) dropGroups(drop func(groupID) bool) {
	for id, g := range s.groups {
		if drop(id) {
			s.setOffsets(id, g, nil)
			delete(s.groups, id)
		}
	}
}

func (s *Store) setOffsets(id groupID, g *seenGroup, offsets map[types.TopicPartition]Offset) {
	byTopic := map[string][]int32{}
	for tp := range g.offsets {
		byTopic[tp.Topic] = nil
	}
	for tp := range offsets {
		byTopic[tp.Topic] = append(byTopic[tp.Topic], tp.Partition)
	}
	for topic, partitions := range byTopic {
		slices.Sort(partitions)
		var b []byte
		for _, n := range partitions {
			o := offsets[types.TopicPartition{Topic: topic, Partition: n}]
			b = appendText(binary.AppendVarint(binary.AppendVarint(b, int64(n)), int64(o.Offset)), o.Metadata)
		}
		s.journal.set(offsetKeys+id.mirror+sep+topic+sep+id.name, string(b))
	}
	g.offsets = offsets
}

func decodeOffsets(topic, value string) map[types.TopicPartition]Offset {
	offsets := map[types.TopicPartition]Offset{}
	for d := (decoder{rest: []byte(value)}); d.more(); {
		tp := types.TopicPartition{Topic: topic, Partition: int32(d.int())}
		offsets[tp] = Offset{Offset: types.Offset(d.int()), Metadata: d.text()}
	}
	return offsets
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
	removed := slices.DeleteFunc(decodeACLs(old), func(b acl.Binding) bool {
		_, found := slices.BinarySearchFunc(bindings, b, acl.Compare)
		return found
	})
	if len(removed) > 0 {
		s.notice(Notice{Mirror: mirror, Kind: ACLsRemoved, Before: s.staleSince(mirror, ACLs), Follower: !s.isController(), Detail: "ACLs were removed, such as " + removed[0].String()},
			removed[0].ID(), int64(len(removed)), now)
	}
}

func decodeACLs(value string) (bindings []acl.Binding) {
	_ = json.Unmarshal([]byte(value), &bindings) // empty if none were recorded
	return bindings
}

// expireSource forgets the groups and ACLs of mirrors whose history is off.
func (s *Store) expireSource() {
	s.dropGroups(func(id groupID) bool { return !s.isOn(id.mirror) })
	for key := range withPrefix(s.journal.state, staleKeys) {
		if mirror, _, _ := strings.Cut(key, sep); !s.isOn(mirror) {
			s.journal.set(staleKeys+key, "")
		}
	}
	maps.DeleteFunc(s.polled, func(p poll, _ types.Millis) bool { return !s.isOn(p.mirror) })
	for mirror := range withPrefix(s.journal.state, aclKeys) {
		if !s.isOn(mirror) {
			s.journal.set(aclKeys+mirror, "")
		}
	}
}
