package tasks

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// Newer says which records of a partition a restore must save.
type Newer struct {
	// Topic is the id of the source's topic.
	Topic types.TopicID
	// Start and From are where the restored log starts and ends. Below From, only what it does not have is saved.
	Start, From types.Offset
	// Saved is a range of the log that needs no saving.
	Saved writeback.Range
	End   types.Offset
	// Own are the producers of an earlier attempt, whose batches are left out.
	Own writeback.Producers
	// DeletedAt, if positive, is a time by which the source had deleted the log's topic. It dates the entries, so that a replay
	// takes the topics of one name in their order.
	DeletedAt types.Millis `json:",omitempty"`
	// Successor is set if the log is of another topic than the restored one, whose partition ends at RestoredEnd.
	Successor   bool         `json:",omitempty"`
	RestoredEnd types.Offset `json:",omitempty"`
	// Unrelatable is set if that topic may have the same records all the same, which cannot be checked.
	Unrelatable bool `json:",omitempty"`
}

// isSavedFrom reports whether the records that a log has from an offset on begin inside the Saved range.
func (n *Newer) isSavedFrom(offset types.Offset) bool {
	return n.Saved.From <= offset && n.Saved.To > 0
}

// Followers returns a part for each replica that is not the leader, by whether its broker is running. One that is out of
// sync may be unable to open its log, so it counts as down unless a majority needs it.
func Followers(image *meta.Image, p Part) (live, down []Part) {
	rec, _ := image.Partition(p.ID, p.Partition)
	if rec == nil {
		return nil, nil
	}
	var behind []Part
	for _, replica := range rec.Replicas {
		p.Follower = &replica
		_, running := image.Broker(replica)
		switch {
		case !running:
			down = append(down, p)
		case replica == rec.Leader:
		case rec.InISR(replica):
			live = append(live, p)
		default:
			behind = append(behind, p)
		}
	}
	if left := slices.Concat(down, behind); IsMajority(live, left) {
		return live, left
	}
	return append(live, behind...), down
}

// TopicsOf returns the topics of sorted parts.
func TopicsOf(parts []Part) []string {
	names := make([]string, len(parts))
	for i, p := range parts {
		names[i] = p.Topic
	}
	return slices.Compact(names)
}

// PartitionsIn returns the names of parts.
func PartitionsIn(parts []Part) []types.TopicPartition {
	names := make([]types.TopicPartition, len(parts))
	for i, p := range parts {
		names[i] = p.TopicPartition
	}
	return names
}

// PartsOf returns a part for each of a topic's partitions.
func PartsOf(t meta.ReturnTopic) []Part {
	parts := make([]Part, len(t.Partitions))
	for n := range parts {
		parts[n] = Part{TopicPartition: types.TopicPartition{Topic: t.Name, Partition: int32(n)}, ID: t.ID}
	}
	return parts
}

// IsMajority reports whether a leader and its live followers are more than half of the replicas.
func IsMajority(live, down []Part) bool { return 1+len(live) > len(down) }
