package meta

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
)

// A renumbered topic is planned like any other. Its Trim, Goal, Verified and Map are therefore nominal:
// they are the offsets that Kafka would have if every local offset took one there. In fact the committed
// records follow each other from Begin to DenseEnd.

// RenumberedTopic is what remains of a finished renumbering, so that offsets can be translated later.
type RenumberedTopic struct {
	Name string `json:"name"`
	// ID is the local topic that was copied. Together with Series it names the offset tables.
	ID         types.TopicID     `json:"id"`
	Series     string            `json:"series"`
	Plan       string            `json:"plan"`
	At         types.Millis      `json:"at"`
	Partitions []ReturnPartition `json:"partitions"`
}

// PlacedOffset says that a group with the offset Kafka has read up to the offset Local here. The logs do not show that,
// because the offset may be renumbered, or beyond the end of an unfinished copy.
type PlacedOffset struct {
	Group     string       `json:"group"`
	Partition int32        `json:"partition"`
	Kafka     types.Offset `json:"kafka"`
	Local     types.Offset `json:"local"`
}

// From returns the first local offset that the plan copies.
func (p ReturnPartition) From() types.Offset { return max(p.Begin, p.Trim) - p.Map.Shift() }

// Pads reports whether the copy raises a log start at Kafka.
func (t *ReturnTopic) Pads() bool {
	return !t.Renumber && slices.ContainsFunc(t.Partitions, func(p ReturnPartition) bool { return p.Trim > p.Begin })
}

// KafkaEnd returns the offset at which a partition's copy has ended at Kafka.
func (t *ReturnTopic) KafkaEnd(partition int) types.Offset {
	p := t.Partitions[partition]
	if t.Renumber {
		return max(p.Begin, p.DenseEnd)
	}
	return p.Verified
}

// SeriesOf returns the id of the operation that began to renumber a topic.
func (r *Return) SeriesOf(t *ReturnTopic) string { return cmp.Or(t.Series, r.ID) }

// KeepsOffsets reports whether any topic is copied offset by offset, which can take markers.
func (r *Return) KeepsOffsets() bool {
	return slices.ContainsFunc(r.Topics, func(t ReturnTopic) bool { return !t.Renumber })
}

// NoteRenumbered records the topics that an operation has renumbered, in place of their earlier entries.
func (r *MirrorRecord) NoteRenumbered(ret *Return) {
	r.Renumbered = slices.DeleteFunc(slices.Clone(r.Renumbered), func(t RenumberedTopic) bool {
		return ret.Topic(t.Name) != nil && !ret.IsUndoing()
	})
	for _, t := range ret.Topics {
		if t.Renumber {
			r.Renumbered = append(r.Renumbered, RenumberedTopic{
				Name: t.Name, ID: t.ID, Series: ret.SeriesOf(&t), Plan: ret.Plan, At: ret.StartedAt, Partitions: t.Partitions,
			})
		}
	}
}
