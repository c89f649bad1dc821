package deletions

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

var (
	noteWritten = note.Plain("These topics were deleted here, but STAY at Kafka and are mirrored again, " +
		"because somebody has written to them there since the preview")
	noteInUse = note.Plain("These groups KEEP offsets at Kafka that were deleted here, " +
		"because consumers have used them there since the preview")
	noteMayHide = note.Plain("These groups were deleted here, but KEEP any offsets at Kafka on other topics, " +
		"because the return's user may not describe all topics")
	noteSharePartitions = note.Plain("These share groups KEEP some start offsets that were deleted here, " +
		"because Kafka deletes those only for whole topics")
)

// Apply carries out a plan's deletions, and returns notes about what it leaves. One kind's failure does not keep
// the others from being tried. ACLs come last, because the other steps may need them.
func Apply(ctx context.Context, kafka source.Writer, ret *meta.Return) (left []string, err error) {
	var notes note.List
	err = cmp.Or(
		raiseLogStarts(ctx, kafka, logStarts(ret)),
		deleteTopics(ctx, kafka, ret.Deletions.Topics, &notes),
		deleteGroups(ctx, kafka, ret.Deletions, &notes),
		kafkaaccess.ChangeACLs(ctx, kafka, nil, ret.Deletions.ACLs),
	)
	return notes.Messages(), err
}

// FreeNames deletes the topics that keep Kafka from creating the plan's. They have been saved like all deleted topics.
func FreeNames(ctx context.Context, kafka source.Writer, ret *meta.Return) error {
	colliding := planrecord.Colliding(ret.Deletions.Topics, ret.Topics)
	var written note.List
	if err := deleteTopics(ctx, kafka, colliding, &written); err != nil || len(written) == 0 {
		return err
	}
	return halts.Outdatedf("somebody has written at Kafka to a topic that must be deleted before the copy (%s); "+
		"stop that producer, abort the return and preview it again", phrase.Names(planrecord.DeletedNames(colliding)))
}

// Freed returns a note for an abort about the topics that FreeNames has deleted.
func Freed(ctx context.Context, kafka source.Writer, ret *meta.Return) ([]string, error) {
	names := planrecord.DeletedNames(planrecord.Colliding(ret.Deletions.Topics, ret.Topics))
	if len(names) == 0 {
		return nil, nil
	}
	view, err := kafkastate.ReadView(ctx, kafka, names)
	gone := slices.DeleteFunc(names, func(name string) bool { return view.Topics[name] != nil })
	return note.Plain("These topics stay DELETED at Kafka, as they are here, because their names collided with new topics. " +
		"What the return has deleted is in the vault").Naming(gone...), err
}

func logStarts(ret *meta.Return) map[types.TopicPartition]types.Offset {
	starts := map[types.TopicPartition]types.Offset{}
	for _, t := range ret.Topics {
		for n, p := range t.Partitions {
			if p.Start > 0 {
				starts[types.TopicPartition{Topic: t.Name, Partition: int32(n)}] = p.Start
			}
		}
	}
	return starts
}

func raiseLogStarts(ctx context.Context, kafka source.Writer, starts map[types.TopicPartition]types.Offset) error {
	if len(starts) == 0 {
		return nil
	}
	partitions := slices.SortedFunc(maps.Keys(starts), host.ComparePartitions)
	var names []string
	for _, tp := range partitions {
		names = append(names, tp.Topic)
	}
	view, err := kafkastate.ReadView(ctx, kafka, slices.Compact(names))
	if err != nil {
		return err
	}
	byLeader := map[types.BrokerID]map[types.TopicPartition]types.Offset{}
	for tp, b := range view.Bounds(ctx, kafka, partitions) {
		if b.Err != nil {
			return fmt.Errorf("%s: %w", tp, b.Err)
		}
		if b.Start >= starts[tp] {
			continue
		}
		leader := view.Leader(tp)
		if byLeader[leader] == nil {
			byLeader[leader] = map[types.TopicPartition]types.Offset{}
		}
		byLeader[leader][tp] = starts[tp]
	}
	for leader, own := range byLeader {
		err = cmp.Or(err, kafka.RaiseLogStarts(ctx, leader, own))
	}
	return err
}

// deleteTopics deletes the topics that still end where they did when they were saved.
func deleteTopics(ctx context.Context, kafka source.Writer, topics []meta.DeletedTopic, notes *note.List) error {
	if len(topics) == 0 {
		return nil
	}
	view, err := kafkastate.ReadView(ctx, kafka, planrecord.DeletedNames(topics))
	if err != nil {
		return err
	}
	spans, err := view.Spans(ctx, kafka, planrecord.DeletedNames(topics))
	if err != nil {
		return err
	}
	var ids []types.TopicID
	var deleted []meta.DeletedTopic
	for _, t := range topics {
		switch now := spans[t.Name]; {
		case now.ID != t.KafkaID:
		case !slices.Equal(now.Ends, t.Ends):
			notes.AddFor(noteWritten, t.Name)
		default:
			ids = append(ids, t.KafkaID)
			deleted = append(deleted, t)
		}
	}
	if err := cmp.Or(kafka.DeleteTopics(ctx, view.Controller, ids)...); err != nil {
		return err
	}
	return awaitGone(ctx, kafka, deleted)
}

// awaitGone keeps the mirror from finding the deleted topics when it starts.
func awaitGone(ctx context.Context, kafka source.Writer, topics []meta.DeletedTopic) error {
	if len(topics) == 0 {
		return nil
	}
	return halts.Await(ctx, func() error {
		view, err := kafkastate.ReadView(ctx, kafka, planrecord.DeletedNames(topics))
		for _, t := range topics {
			if at := view.Topics[t.Name]; at != nil && at.ID == t.KafkaID {
				return fmt.Errorf("the deletion of topic %s has not reached Kafka's brokers", t.Name)
			}
		}
		return err
	})
}

func deleteGroups(ctx context.Context, kafka source.Writer, d meta.Deletions, notes *note.List) error {
	names := planrecord.DeletedGroups(d)
	if len(names) == 0 {
		return nil
	}
	present, err := kafkastate.ReadGroups(ctx, kafka, planrecord.OffsetTopics(d.Offsets), func(name string) bool {
		return planrecord.Has(names, name)
	})
	if err != nil {
		return err
	}
	// Kafka leaves out a group's offsets on the topics that it hides, but would delete them with the group.
	mayHide, err := kafkaadmin.MayHideAnyTopic(ctx, kafka)
	if err != nil {
		return err
	}
	planned := map[string][]meta.RestoredOffset{}
	for _, o := range d.Offsets {
		planned[o.Group] = append(planned[o.Group], o)
	}
	left, failures := make([]*note.Note, len(present.All)), make([]error, len(present.All))
	err = kafka.EachGroup(ctx, len(present.All), func(kafka source.Writer, i int) error {
		name := present.All[i]
		g := groupDeletion{name: name, offsets: planned[name]}
		g.whole = planrecord.Has(d.Groups, name) && !mayHide && g.leavesNothing(present, d)
		left[i], failures[i] = g.apply(ctx, kafka, present)
		if left[i] == nil && mayHide && planrecord.Has(d.Groups, name) {
			left[i] = &noteMayHide
		}
		return nil // the other groups are still tried
	})
	for i, n := range left {
		if n != nil {
			notes.AddFor(*n, present.All[i])
		}
	}
	return cmp.Or(err, cmp.Or(failures...))
}

// groupDeletion is the plan for one group. whole is set if the group itself is to go.
type groupDeletion struct {
	name    string
	offsets []meta.RestoredOffset
	whole   bool
}

// leavesNothing reports whether the plan covers all of the group's offsets. Kafka takes a moment to remove those
// on deleted topics.
func (g groupDeletion) leavesNothing(present kafkastate.Groups, d meta.Deletions) bool {
	others := maps.Clone(present.Offsets[g.name].Offsets)
	for _, o := range g.offsets {
		delete(others, planrecord.PartitionOf(o))
	}
	for tp := range others {
		if !d.HasTopic(tp.Topic) {
			return false
		}
	}
	return true
}

// apply returns the note that says why some offsets stay, or nil.
func (g groupDeletion) apply(ctx context.Context, kafka source.Writer, present kafkastate.Groups) (*note.Note, error) {
	now := present.Offsets[g.name]
	if now.Err != nil {
		return nil, now.Err
	}
	var partitions []types.TopicPartition
	for _, o := range g.offsets {
		at, has := now.Offsets[planrecord.PartitionOf(o)]
		if has && at.Offset != o.Offset {
			return &noteInUse, nil
		}
		if has {
			partitions = append(partitions, planrecord.PartitionOf(o))
		}
	}
	var someStay bool
	var err error
	switch {
	case g.whole:
		err = kafka.DeleteGroup(ctx, g.name)
	case len(partitions) > 0:
		someStay, err = present.DeletePositions(ctx, kafka, g.name, partitions)
	}
	switch code := source.CodeOf(err); {
	case code == errcode.NonEmptyGroup, code == errcode.GroupSubscribedToTopic:
		return &noteInUse, nil
	case someStay:
		return &noteSharePartitions, err
	}
	return nil, err
}
