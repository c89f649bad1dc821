package sharedsteps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// Prepare gives Kafka the topics, partitions and settings that the copy needs.
func (d *Steps) Prepare(ctx context.Context) (running.Change, error) {
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err = cmp.Or(d.CheckTopics(), err); err != nil {
		return nil, err
	}
	if err := d.shapeTopics(ctx, view); err != nil {
		return nil, err
	}
	values := source.ConfigValues{source.AllBrokers: writeback.Values(d.Ret.Settings, writeback.During)}
	for _, t := range d.Ret.Topics {
		values[t.Name] = writeback.Values(writeback.Applied(t), writeback.During)
	}
	view, err = d.awaitPrepared(ctx)
	var moved note.List
	var notes []string
	if err == nil {
		moved, err = d.checkCreated(ctx, view)
	}
	if err == nil {
		notes, err = d.ClearStale(ctx, view, d.Ret.Topics, writeback.During)
	}
	if err == nil {
		err = d.Configure(ctx, view, values)
	}
	if err != nil {
		return nil, err
	}
	return func(r *meta.Return) {
		r.Notes = slices.Concat(r.Notes, notes, moved.Messages())
		for i, t := range r.Topics {
			r.Topics[i].KafkaID = view.Topics[t.Name].ID
		}
	}, nil
}

// awaitPrepared waits until a broker shows the created and grown topics.
func (d *Steps) awaitPrepared(ctx context.Context) (view kafkastate.View, err error) {
	err = halts.Await(ctx, func() (err error) {
		view, err = kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
		for _, t := range d.Ret.Topics {
			at := view.Topics[t.Name]
			isOld := at == nil || t.Mode == meta.ModeRebuild && at.ID == t.KafkaID
			if isOld || len(at.Partitions) < len(t.Partitions) && !isImpostor(t, at) {
				return cmp.Or(err, fmt.Errorf("topic %s is not ready at Kafka", t.Name))
			}
		}
		return err
	})
	return view, err
}

// shapeTopics creates, grows and replaces topics. It deletes none while another one contradicts the plan.
func (d *Steps) shapeTopics(ctx context.Context, view kafkastate.View) error {
	var missing, impostors, rebuilt, grown []meta.ReturnTopic
	for _, t := range d.Ret.Topics {
		switch at := view.Topics[t.Name]; {
		case !t.Recreates() && (at == nil || at.ID != t.KafkaID):
			return halts.Outdatedf("topic %s has been deleted at Kafka since the plan was made", t.Name)
		case at == nil:
			missing = append(missing, t)
		case isImpostor(t, at):
			impostors = append(impostors, t)
		case t.Recreates() && len(at.Partitions) > len(t.Partitions)+len(t.Dropped):
			return halts.Outdatedf("somebody else has given topic %s %d partitions at Kafka", t.Name, len(at.Partitions))
		case t.Mode == meta.ModeRebuild && at.ID == t.KafkaID:
			rebuilt = append(rebuilt, t)
		case len(at.Partitions) < len(t.Partitions):
			grown = append(grown, t)
		}
	}
	if err := deletions.FreeNames(ctx, d.Kafka, d.Ret); err != nil {
		return err
	}
	if err := cmp.Or(d.CreateTopics(ctx, view, missing, writeback.During)...); err != nil {
		return err
	}
	if err := d.Kafka.GrowTopics(ctx, view.Controller, newTopics(grown, writeback.During)); err != nil {
		return err
	}
	if err := d.ReplaceTopics(ctx, view, impostors, d.checkUnwritten); err != nil {
		return err
	}
	for _, t := range impostors {
		d.impostors[t.Name]++
	}
	return d.ReplaceTopics(ctx, view, rebuilt, d.checkSaved)
}

// checkSaved fails unless topics can be deleted, and still end where they did when they were compared and saved.
func (d *Steps) checkSaved(ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic) error {
	if err := d.CheckReplicasOnline(ctx, planrecord.NamesOf(topics)); err != nil {
		return err
	}
	spans, err := view.Spans(ctx, d.Kafka, planrecord.NamesOf(topics))
	if err != nil {
		return err
	}
	for _, t := range topics {
		var saved []types.Offset
		for _, p := range t.Partitions {
			saved = append(saved, p.End)
		}
		saved = append(saved, t.Dropped...)
		for n, end := range spans[t.Name].Ends {
			if end != saved[n] {
				return fmt.Errorf("%s-%d: %w", t.Name, n, halts.MovedSincePlan(saved[n], end))
			}
		}
	}
	return nil
}

// checkCreated makes sure that the created topics have the planned replicas. It returns a note about those on other brokers.
func (d *Steps) checkCreated(ctx context.Context, view kafkastate.View) (notes note.List, err error) {
	access, err := d.Kafka.TopicAccess(ctx, tasks.TopicsOf(d.Parts))
	if err != nil {
		return notes, err
	}
	for _, t := range d.Ret.Topics {
		if isImpostor(t, view.Topics[t.Name]) {
			return notes, fmt.Errorf("a client has created topic %s at Kafka", t.Name)
		}
		for n, brokers := range t.Placement {
			if !slices.Equal(access[t.Name].Placement[int32(n)], brokers) {
				notes.AddFor(note.Plain("These topics are not on their earlier brokers. "+
					"Reassign them if that matters"), t.Name)
				break
			}
		}
	}
	return notes, nil
}

// isImpostor reports whether a client has created a topic that a return was about to create, and in a shape that cannot be used.
func isImpostor(t meta.ReturnTopic, at *source.Topic) bool {
	if at == nil || !t.Recreates() || t.Past != nil || at.ID == t.KafkaID {
		return false
	}
	hasGuest := slices.ContainsFunc(at.Partitions, func(p source.Partition) bool { return p.HasGuest }) // in a replica's place
	return topicconfig.ReplicasOf(at) < t.Replicas && !hasGuest || len(at.Partitions) > len(t.Partitions)
}

// checkUnwritten fails if somebody has written to one of the topics that clients have created, or keeps creating it.
func (d *Steps) checkUnwritten(ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic) error {
	spans, err := kafkastate.AwaitQuiet(ctx, d.Kafka, view, planrecord.NamesOf(topics))
	if _, busy := errors.AsType[kafkastate.BusyError](err); err != nil && !busy {
		return err
	}
	for _, t := range topics {
		if slices.Max(spans[t.Name].Ends) > 0 {
			return halts.Errorf(meta.HaltClients, "a client has created topic %s at Kafka and written to it; "+
				"stop it, abort the return, and return again with --rebuild", t.Name)
		}
		if d.impostors[t.Name] == RepeatsMax {
			return halts.Errorf(meta.HaltClients,
				"a client keeps creating topic %s at Kafka, without the planned partitions and %d replicas; "+
					"stop it or turn auto.create.topics.enable off, and repeat the command", t.Name, t.Replicas)
		}
	}
	return nil
}

// ClearStale keeps a restart of Kafka from giving created topics the settings of their
// predecessors, for the keys that they do not have at a stage. It returns a note if Kafka refuses.
func (d *Steps) ClearStale(
	ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic, at writeback.Stage,
) ([]string, error) {
	keys := map[string][]string{}
	for _, t := range topics {
		if !t.Recreates() || view.Tidemark {
			continue
		}
		keys[t.Name] = kafkaadmin.UnsetKeys(t.Settings, at)
		_, planned := writeback.Values(t.Settings, at)[writeback.MaxBytes]
		if d.replacesAll && !planned { // a plan of release 0.3.0 does not list the key
			keys[t.Name] = append(keys[t.Name], writeback.MaxBytes)
		}
	}
	refused, err := kafkaadmin.ClearStale(ctx, d.Kafka, view.Brokers, keys)
	notes := note.Plain("Kafka's next restart may give these topics settings of the deleted ones, " +
		"because it refused the change that prevents that. Check their settings then").Naming(refused...)
	return notes, err
}

// RepeatsMax bounds how often an operation deletes topics that clients keep creating or writing.
const RepeatsMax = 3
