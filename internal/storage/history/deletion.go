package history

import (
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// Deletion is a topic as the source had it just before it deleted it.
type Deletion struct {
	Topic
	// Before is the last recorded time at which the source had the topic, or 0 if the node did not see the deletion.
	Before types.Millis `json:"before"`
	// Original is nil if it had not been recorded.
	Original *Original     `json:"original,omitempty"`
	Offsets  []GroupOffset `json:"offsets,omitempty"`
}

// GroupOffset is a committed offset in a deleted topic.
type GroupOffset struct {
	Group     string       `json:"group"`
	Partition int32        `json:"partition"`
	Offset    types.Offset `json:"offset"`
	Metadata  string       `json:"metadata,omitempty"`
}

// DeletionOf describes a mirrored topic that the source has deleted. The result has Before and the offsets only if
// the history has seen the deletion since the node started.
func (s *Store) DeletionOf(t *meta.Topic, first *meta.PartitionRecord) Deletion {
	s.Record()
	s.mu.Lock()
	defer s.mu.Unlock()
	d := Deletion{Topic: s.describe(t, first), Original: (&Past{state: s.journal.state}).Original(t.ID)}
	if seen := s.topics[t.ID]; seen != nil && seen.deletion != nil {
		d.Before, d.Offsets = seen.deletion.before, slices.Clone(seen.deletion.offsets)
	}
	return d
}

// seenDeletion is what would otherwise have to be read back from the journal.
type seenDeletion struct {
	before  types.Millis
	offsets []GroupOffset
}

// describe returns the recorded form of a mirrored topic.
func (s *Store) describe(t *meta.Topic, first *meta.PartitionRecord) Topic {
	described := Topic{
		ID: t.ID, Mirror: first.Mirror.Name, Name: t.Record.Name, Partitions: t.Record.Partitions,
		ReplicationFactor: len(first.Target()), MinISR: first.MinISR,
		Configs: s.o.Config.Current().WithInherited(t.Record.Configs),
	}
	if id := first.Mirror.SourceTopicID; id != t.ID {
		described.SourceID = id
	}
	maps.Copy(described.Configs, t.Record.SourceRetention)
	return described
}

// noteDeletions stores the offsets of topics that have just been deleted, which linger for only a minute.
func (s *Store) noteDeletions(topics map[mirroredName]*seenTopic) {
	if len(topics) == 0 {
		return
	}
	for _, t := range topics {
		t.deletion = &seenDeletion{before: s.lastKnown(t.Mirror, types.Millis(s.recorded.Load()))}
	}
	for id, g := range s.groups {
		for p, o := range g.offsets {
			if t := topics[mirroredName{id.mirror, p.Topic}]; t != nil && t.HasOffsetsOf(p.TopicID) {
				t.deletion.offsets = append(t.deletion.offsets, GroupOffset{id.name, p.Partition, o.Offset, o.Metadata})
			}
		}
	}
}

// Disks returns the node's file system and log directories.
func (s *Store) Disks() (vfs.FS, []string) { return s.o.FS, s.o.LogDirs }

// OlderThan returns the time before which something has exceeded an age. Jumps of the clock and the node's downtime
// do not count, for as long as the history has them.
func (s *Store) OlderThan(age types.Millis) types.Millis {
	s.Record() // it notices a jump
	return s.cutoff(s.o.Now(), age)
}
