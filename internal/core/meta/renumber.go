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

// ForConsumers returns a partition's plan with the Map that translates their positions. A consumer at the failover point
// gets the tail from the vault, after the newer records, so it must not read the one that an append leaves in place too.
func (t *ReturnTopic) ForConsumers(partition int) ReturnPartition {
	p := t.Partitions[partition]
	if t.Replay != nil && t.Mode == ModeAppend {
		p.Map = slices.Clone(p.Map)
		for i := range p.Map {
			p.Map[i].Above--
		}
	}
	return p
}

// Translation returns what translates the offsets of one of the operation's topics. Only a renumbered one has a Series.
func (r *Return) Translation(t *ReturnTopic) RenumberedTopic {
	out := RenumberedTopic{Name: t.Name, ID: t.ID, Plan: r.Plan, At: r.StartedAt}
	if t.Renumber {
		out.Series = r.SeriesOf(t)
	}
	for n := range t.Partitions {
		out.Partitions = append(out.Partitions, t.ForConsumers(n))
	}
	return out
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
			r.Renumbered = append(r.Renumbered, ret.Translation(&t))
		}
	}
}
