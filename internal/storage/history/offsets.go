package history

import (
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/types"
)

// Position is a partition of one incarnation of a topic.
type Position struct {
	types.TopicPartition
	// TopicID is the topic's id at the source. It is zero if the source has no ids, and in the history of release 0.3.0.
	TopicID types.TopicID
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
	offsets map[Position]Offset
	idle    bool
	// everIdle and everActive cover all polls between two Records.
	everIdle, everActive bool
	// at is the last poll, and whole the last one that had all of offsets.
	at, whole types.Millis
	// since is the first poll between two Records that had these offsets.
	since types.Millis
	// polled is like at, but lies before the node's startup until the first poll.
	polled types.Millis
}

// lingerMs is how long offsets stay after the source has removed them, unless the mirror confirms that their topic
// still exists. The source removes them with a deleted topic, which the mirror notices later.
const lingerMs types.Millis = 60_000

// linger adds to offsets those that have only just disappeared.
func (g *seenGroup) linger(offsets map[Position]Offset, now types.Millis) {
	if now-g.whole > lingerMs {
		g.whole = now
		return
	}
	polled := map[types.TopicPartition]bool{}
	for p := range offsets {
		polled[p.TopicPartition] = true
	}
	n := len(offsets)
	for p, o := range g.offsets {
		_, still := offsets[p]
		gainedID := p.TopicID.IsZero() && polled[p.TopicPartition]
		if !still && !gainedID {
			offsets[p] = o
		}
	}
	if len(offsets) == n {
		g.whole = now
	}
}

func (s *Store) group(id groupID) *seenGroup {
	g := s.groups[id]
	if g == nil {
		g = &seenGroup{offsets: map[Position]Offset{}, at: s.now(), whole: s.now()}
		s.groups[id] = g
	}
	return g
}

func (s *Store) loadGroups() {
	eachOffset(s.journal.state, "", func(id groupID, p Position, o Offset) {
		g := s.group(id)
		g.offsets[p], g.polled = o, s.journal.last
	})
}

// LastGroup is what the source had of a group when it was last read, also if that was before the node started.
type LastGroup struct {
	Offsets map[Position]Offset
	// At is a time at or before that reading.
	At types.Millis
}

// LastGroups returns the groups of a mirror's source by name. The maps of offsets must not be changed.
func (s *Store) LastGroups(mirror string) map[string]LastGroup {
	if !s.IsOn(mirror) {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	groups := map[string]LastGroup{}
	for id, g := range s.groups {
		if id.mirror == mirror {
			// The journal dates a poll by a later frame, and offsets may have lingered since an earlier poll.
			groups[id.name] = LastGroup{g.offsets, min(g.polled, s.lastPolled(mirror, Groups)) - 2*s.Interval() - lingerMs}
		}
	}
	return groups
}

func (s *Store) recordGroup(id groupID, next seenGroup, now types.Millis) {
	g := s.group(id)
	g.linger(next.offsets, now)
	if !maps.Equal(g.offsets, next.offsets) {
		s.assessOffsets(id, g, next, now)
		s.setOffsets(id, g, next.offsets)
		s.noteChangedOffsets(id.mirror, next.since)
	}
	g.idle, g.at, g.polled = next.idle, next.at, next.at
}

func (s *Store) dropGroups(drop func(groupID) bool) {
	for id, g := range s.groups {
		if drop(id) {
			s.setOffsets(id, g, nil)
			delete(s.groups, id)
		}
	}
}

func (s *Store) dropOffsets(id groupID, partitions []types.TopicPartition) {
	if g := s.groups[id]; g != nil {
		kept := maps.Clone(g.offsets)
		maps.DeleteFunc(kept, isAmong(partitions))
		s.setOffsets(id, g, kept)
	}
}

func isAmong(partitions []types.TopicPartition) func(Position, Offset) bool {
	listed := map[types.TopicPartition]bool{}
	for _, tp := range partitions {
		listed[tp] = true
	}
	return func(p Position, _ Offset) bool { return listed[p.TopicPartition] }
}

// dropUnnamedOffsets forgets the offsets without a topic id in topics that have been deleted here,
// so that they do not linger into the next topic of that name.
func (s *Store) dropUnnamedOffsets(deleted map[mirroredName]bool) {
	if len(deleted) == 0 {
		return
	}
	for id, g := range s.groups {
		kept := maps.Clone(g.offsets)
		maps.DeleteFunc(kept, func(p Position, _ Offset) bool {
			return p.TopicID.IsZero() && deleted[mirroredName{id.mirror, p.Topic}]
		})
		if len(kept) < len(g.offsets) {
			s.setOffsets(id, g, kept)
		}
	}
}

func offsetsKey(id groupID, topic string, topicID types.TopicID) string {
	if topicID.IsZero() {
		return offsetKeys + id.mirror + sep + topic + sep + id.name
	}
	return offsetByIDKeys + id.mirror + sep + topic + sep + topicID.String() + sep + id.name
}

func (s *Store) setOffsets(id groupID, g *seenGroup, offsets map[Position]Offset) {
	byTopic := map[Position][]int32{} // the keys have partition 0
	topicOf := func(p Position) Position {
		p.Partition = 0
		return p
	}
	for p := range g.offsets {
		byTopic[topicOf(p)] = nil
	}
	for p := range offsets {
		byTopic[topicOf(p)] = append(byTopic[topicOf(p)], p.Partition)
	}
	for p, partitions := range byTopic {
		slices.Sort(partitions)
		var b []byte
		for _, p.Partition = range partitions {
			o := offsets[p]
			b = appendText(binary.AppendVarint(binary.AppendVarint(b, int64(p.Partition)), int64(o.Offset)), o.Metadata)
		}
		s.journal.set(offsetsKey(id, p.Topic, p.TopicID), string(b))
	}
	g.offsets = offsets
}

// eachOffset calls f for the offsets of one mirror in a state, or of all if mirror is empty.
func eachOffset(state map[string]string, mirror string, f func(groupID, Position, Offset)) {
	decode := func(id groupID, p Position, value string) {
		for d := (decoder{rest: []byte(value)}); d.more() && (mirror == "" || mirror == id.mirror); {
			p.Partition = int32(d.int())
			f(id, p, Offset{Offset: types.Offset(d.int()), Metadata: d.text()})
		}
	}
	for key, value := range withPrefix(state, offsetKeys) {
		if parts := strings.SplitN(key, sep, 3); len(parts) == 3 {
			decode(groupID{parts[0], parts[2]}, Position{TopicPartition: types.TopicPartition{Topic: parts[1]}}, value)
		}
	}
	for key, value := range withPrefix(state, offsetByIDKeys) {
		parts := strings.SplitN(key, sep, 4)
		if len(parts) != 4 {
			continue
		}
		if topicID, err := types.ParseTopicID(parts[2]); err == nil {
			decode(groupID{parts[0], parts[3]}, Position{types.TopicPartition{Topic: parts[1]}, topicID}, value)
		}
	}
}
