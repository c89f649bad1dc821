package renumber

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// lastCopy describes the newest operation that has written a topic. Its Series is empty unless that renumbered it.
func lastCopy(rec *meta.MirrorRecord, topic string) (last meta.RenumberedTopic, err error) {
	if ret := rec.Writing(); ret.Topic(topic) != nil && !ret.Committed() {
		return last, fmt.Errorf("topic %s is still being copied: %w; translate its offsets afterwards", topic, status.ErrState)
	}
	if i := slices.IndexFunc(rec.Renumbered, func(t meta.RenumberedTopic) bool { return t.Name == topic }); i >= 0 {
		last = rec.Renumbered[i]
	}
	for _, ret := range []*meta.Return{rec.Return, rec.SourceRestore} {
		t := ret.Topic(topic)
		if t == nil || !ret.Committed() || ret.IsUndoing() || ret.StartedAt < last.At {
			continue
		}
		last = ret.Translation(t)
	}
	if last.Name == "" {
		err = fmt.Errorf("%w: mirror %s knows of no finished return or restore of topic %q", mirrorconfig.ErrSpec,
			rec.Name, topic)
	}
	return last, err
}

// Translate translates positions from before a finished operation. KafkaOffset is -1 where that takes
// a table that this node does not have in full.
func (s Store) Translate(rec *meta.MirrorRecord, offsets []status.StoredOffset) ([]status.TranslatedOffset, error) {
	out := make([]status.TranslatedOffset, len(offsets))
	for i, o := range offsets {
		t, err := lastCopy(rec, o.Topic)
		if err != nil {
			return nil, err
		}
		at, err := s.position(t, o)
		if err != nil {
			return nil, err
		}
		out[i] = status.TranslatedOffset{
			Topic: o.Topic, Partition: o.Partition, Offset: o.Offset, KafkaOffset: at, Plan: t.Plan, At: t.At,
		}
	}
	return out, nil
}

func (s Store) position(t meta.RenumberedTopic, o status.StoredOffset) (types.Offset, error) {
	if o.Partition < 0 || int(o.Partition) >= len(t.Partitions) {
		return 0, fmt.Errorf("%w: topic %s had no partition %d", mirrorconfig.ErrSpec, t.Name, o.Partition)
	}
	p := t.Partitions[o.Partition]
	switch end := p.Verified - p.Map.Shift(); {
	case o.Offset < 0 || o.Offset > end:
		return 0, fmt.Errorf("%w: offset %d is outside %s-%d, which plan %s copied up to offset %d",
			mirrorconfig.ErrSpec, o.Offset, t.Name, o.Partition, t.Plan, end)
	case t.Series == "":
		return max(p.Map.Position(o.Offset), p.Trim), nil
	case o.Offset <= p.From():
		return min(p.Map.Position(o.Offset), p.Begin), nil
	case o.Offset == end:
		return p.DenseEnd, nil
	}
	c, err := s.Open(t.Series, t.ID, o.Partition, p)
	if err != nil || c.Table.End.Kafka != p.DenseEnd {
		return types.NoOffset, err
	}
	found, err := c.Table.Translate([]types.Offset{o.Offset})
	return found[0], err
}

// Combine completes one node's translations with those of the others. unreached says why some did not respond.
func Combine(own []status.TranslatedOffset, others [][]status.TranslatedOffset, unreached error) error {
	for i := range own {
		o := &own[i]
		for _, theirs := range others {
			if o.KafkaOffset < 0 && len(theirs) == len(own) && theirs[i].At == o.At {
				o.KafkaOffset = theirs[i].KafkaOffset
			}
		}
		if o.KafkaOffset < 0 {
			return fmt.Errorf("no running node has the whole offset table of %s-%d; start the node that copied it: %w",
				o.Topic, o.Partition, cmp.Or(unreached, status.ErrState))
		}
	}
	return nil
}
