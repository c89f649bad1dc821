package deletions

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// Topics returns the topics at Kafka whose copies have been deleted here and not recreated, with their log ends.
// hidden are those that the user may not describe.
func Topics(
	ctx context.Context, kafka source.Writer, image *meta.Image, rec *meta.MirrorRecord,
) (topics []meta.DeletedTopic, hidden []string, err error) {
	filter, err := mirrorconfig.NewFilter(rec)
	if err != nil {
		return nil, nil, err
	}
	var names []string
	for _, t := range rec.CurrentStay().Topics {
		if _, exists := image.TopicByName(t.Name); !exists && filter.Topic(t.Name) {
			names = append(names, t.Name)
		}
	}
	if len(names) == 0 {
		return nil, nil, nil
	}
	md, err := kafka.Metadata(ctx, slices.Compact(planrecord.Sorted(names)))
	if err != nil {
		return nil, nil, err
	}
	view := kafkastate.View{Metadata: md, Topics: map[string]*source.Topic{}}
	for i, t := range md.Topics {
		switch {
		case t.Code == source.CodeTopicAuthorizationFailed:
			hidden = append(hidden, t.Name)
		case t.Code == source.CodeUnknownTopicOrPartition:
		case t.Code != source.CodeNone:
			return nil, nil, source.Rejection("Kafka's topic "+t.Name, t.Code, nil)
		case rec.HasDeleted(t.ID):
			view.Topics[t.Name] = &md.Topics[i]
		}
	}
	names = slices.Sorted(maps.Keys(view.Topics))
	spans, err := view.Spans(ctx, kafka, names)
	for _, name := range names {
		topics = append(topics, meta.DeletedTopic{Name: name, KafkaID: spans[name].ID, Ends: spans[name].Ends})
	}
	return topics, hidden, err
}

// GroupSearch says where to look for deleted offsets.
type GroupSearch struct {
	Deleted []meta.DeletedOffset
	// Topics are the writable ones, and Recreated those among them whose predecessors' offsets were deleted with them.
	// Both are sorted.
	Topics, Recreated []string
	// Here are the groups with offsets on Topics.
	Here tasks.GroupSet
	// Selects is the mirror's filter.
	Selects func(group string) bool
}

// Find reads Kafka's groups.
func (s GroupSearch) Find(ctx context.Context, kafka source.Writer) (found returnplan.DeletedGroups, err error) {
	deleted, named := map[meta.DeletedOffset]bool{}, map[string]bool{}
	for _, o := range s.Deleted {
		deleted[o] = true
		named[o.Group] = true
	}
	atKafka, err := kafkastate.ReadGroups(ctx, kafka, s.Topics, func(name string) bool {
		return s.Selects(name) && (named[name] || len(s.Recreated) > 0)
	})
	if err != nil {
		return found, err
	}
	here := map[outcome.Position]bool{}
	for _, g := range s.Here.Moving {
		for _, o := range g.Offsets {
			here[outcome.Position{Group: g.Name, TopicPartition: o.TopicPartition}] = true
		}
	}
	for _, o := range atKafka.On(s.Topics) {
		wasDeleted := planrecord.Has(s.Recreated, o.Topic) || deleted[meta.DeletedOffset{Group: o.Group}] ||
			deleted[meta.DeletedOffset{Group: o.Group, Topic: o.Topic, Partition: meta.AllPartitions}] ||
			deleted[meta.DeletedOffset{Group: o.Group, Topic: o.Topic, Partition: o.Partition}]
		if wasDeleted && !here[outcome.PositionOf(o)] {
			found.Offsets = append(found.Offsets, o)
		}
	}
	for _, name := range atKafka.All {
		if deleted[meta.DeletedOffset{Group: name}] && !planrecord.Has(s.Here.Names, name) {
			found.Groups = append(found.Groups, name)
		}
	}
	found.Active = atKafka.Active
	return found, nil
}

// StillDeleted leaves out what has come back here since the plan was made. committed are the cutover's offsets, sorted.
func StillDeleted(d meta.Deletions, image *meta.Image, committed []meta.RestoredOffset) meta.Deletions {
	d.Offsets = without(d.Offsets, func(o meta.RestoredOffset) bool {
		_, found := slices.BinarySearchFunc(committed, o, planrecord.CompareOffsets)
		return found
	})
	moved := planrecord.GroupsOf(committed)
	d.Groups = without(d.Groups, func(name string) bool { return planrecord.Has(moved, name) })
	d.ACLs = without(d.ACLs, image.ACLs().Has)
	return d
}

// without returns nil for an empty list, as the stored record has it.
func without[T any](list []T, drop func(T) bool) (kept []T) {
	for _, element := range list {
		if !drop(element) {
			kept = append(kept, element)
		}
	}
	return kept
}
