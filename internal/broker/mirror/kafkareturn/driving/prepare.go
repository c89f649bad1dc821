package driving

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"tidemark/internal/broker/mirror/aclfence"
	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/kafkaaccess"
	"tidemark/internal/broker/mirror/kafkaadmin"
	"tidemark/internal/broker/mirror/kafkareturn/findings"
	"tidemark/internal/broker/mirror/kafkareturn/halts"
	"tidemark/internal/broker/mirror/kafkareturn/kafkastate"
	"tidemark/internal/broker/mirror/kafkareturn/planrecord"
	"tidemark/internal/broker/mirror/kafkareturn/tasks"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

// applyPause covers the moment between a broker reporting a config and its logs obeying it.
const applyPause = 500 * time.Millisecond

// prepare gives Kafka the topics, partitions and settings that the copy needs, the carried ACLs and the share groups' settings.
func (d *driver) prepare(ctx context.Context) error {
	if err := d.completeACLs(ctx); err != nil {
		return err
	}
	view, err := kafkastate.ReadView(ctx, d.kafka, tasks.TopicsOf(d.parts))
	if err = cmp.Or(d.checkTopics(), err); err != nil {
		return err
	}
	values := source.ConfigValues{source.AllBrokers: writeback.Values(d.ret.Settings, writeback.During)}
	for _, t := range d.ret.Topics {
		if err := d.prepareTopic(ctx, view, t); err != nil {
			return err
		}
		values[t.Name] = writeback.Values(t.Settings, writeback.During)
	}
	err = halts.Await(ctx, func() (err error) {
		view, err = kafkastate.ReadView(ctx, d.kafka, tasks.TopicsOf(d.parts))
		for _, t := range d.ret.Topics {
			if at := view.Topics[t.Name]; at == nil || len(at.Partitions) < len(t.Partitions) || t.Mode == meta.ModeRebuild && at.ID == t.KafkaID {
				return cmp.Or(err, fmt.Errorf("topic %s is not ready at Kafka", t.Name))
			}
		}
		return err
	})
	var notes []string
	if err == nil {
		notes, err = d.clearStale(ctx, view, d.ret.Topics, writeback.During)
	}
	if err == nil {
		err = d.configure(ctx, view, values)
	}
	if err == nil && d.ret.LiftFence {
		err = aclfence.Remove(ctx, d.kafka, d.sourceFence())
	}
	if err == nil {
		err = kafkaaccess.ChangeACLs(ctx, d.kafka, d.ret.ACLs, nil)
	}
	if err == nil {
		err = kafkaaccess.SetGroupSettings(ctx, d.kafka, d.ret.GroupSettings, false)
	}
	if err != nil {
		return err
	}
	host.Sleep(ctx, applyPause)
	return d.update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.Prepared, r.Notes = true, append(r.Notes, notes...)
		for i, t := range r.Topics {
			r.Topics[i].KafkaID = view.Topics[t.Name].ID
		}
	})
}

func (d *driver) prepareTopic(ctx context.Context, view kafkastate.View, t meta.ReturnTopic) error {
	switch at := view.Topics[t.Name]; {
	case !planrecord.Recreates(t.Mode) && (at == nil || at.ID != t.KafkaID):
		return halts.Outdatedf("topic %s has been deleted at Kafka since the plan was made", t.Name)
	case at == nil:
		return d.createTopic(ctx, view, t, writeback.During)
	case planrecord.Recreates(t.Mode) && len(at.Partitions) > len(t.Partitions):
		return halts.Outdatedf("somebody else has given topic %s %d partitions at Kafka", t.Name, len(at.Partitions))
	case t.Mode == meta.ModeRebuild && at.ID == t.KafkaID:
		if err := d.deleteSaved(ctx, view, t); err != nil {
			return err
		}
		return d.createTopic(ctx, view, t, writeback.During)
	case len(at.Partitions) < len(t.Partitions):
		return d.kafka.GrowTopic(ctx, view.Controller, t.Name, int32(len(t.Partitions)))
	}
	return nil
}

// deleteSaved deletes a Kafka topic if it still ends where it did when it was compared and saved.
func (d *driver) deleteSaved(ctx context.Context, view kafkastate.View, t meta.ReturnTopic) error {
	for tp, b := range view.Bounds(ctx, d.kafka, tasks.PartitionsIn(tasks.PartsOf(t))) {
		if planned := t.Partitions[tp.Partition].End; b.Err != nil || b.End != planned {
			return fmt.Errorf("%s: %w", tp, cmp.Or(b.Err, halts.MovedSincePlan(planned, b.End)))
		}
	}
	if err := d.checkReplicasOnline(ctx, []string{t.Name}); err != nil {
		return err
	}
	return d.kafka.DeleteTopic(ctx, view.Controller, t.KafkaID)
}

func (d *driver) createTopic(ctx context.Context, view kafkastate.View, t meta.ReturnTopic, at writeback.Stage) error {
	topic := source.NewTopic{Name: t.Name, Partitions: int32(len(t.Partitions)), Replicas: t.Replicas, Configs: writeback.Values(t.Settings, at)}
	if _, err := d.kafka.CreateTopic(ctx, view.Controller, topic, false); source.CodeOf(err) != errcode.TopicAlreadyExists {
		return err
	}
	return nil
}

// configure sets configs and waits until every live broker reports them.
func (d *driver) configure(ctx context.Context, view kafkastate.View, values source.ConfigValues) error {
	return kafkaadmin.Configure(ctx, d.kafka, view.Brokers, values)
}

// clearStale keeps a restart of Kafka from giving created topics the settings of their
// predecessors, for the keys that they do not have at a stage. It returns a note if Kafka refuses.
func (d *driver) clearStale(ctx context.Context, view kafkastate.View, topics []meta.ReturnTopic, at writeback.Stage) ([]string, error) {
	keys := map[string][]string{}
	for _, t := range topics {
		if !t.Recreates() || view.Tidemark {
			continue
		}
		keys[t.Name] = kafkaadmin.UnsetKeys(t.Settings, at)
		_, planned := writeback.Values(t.Settings, at)[writeback.MaxBytes]
		if t.Past != nil && d.ret.ToSource.Replace && !planned { // a plan of release 0.3.0 does not list the key
			keys[t.Name] = append(keys[t.Name], writeback.MaxBytes)
		}
	}
	refused, err := kafkaadmin.ClearStale(ctx, d.kafka, view.Brokers, keys)
	var notes findings.List
	notes.About("Kafka's next restart may give these topics settings of the deleted ones, because it refused the change that prevents that. Check their settings then", refused...)
	return notes.Lines(), err
}

// sourceFence is the part of a switchover's ACL fence that covers the returned topics, or nil.
func (d *driver) sourceFence() *meta.SourceFence {
	if d.rec.SourceClusterID != d.ret.ClusterID {
		return nil
	}
	return aclfence.Select(d.rec.SourceFence, func(topic string) bool { return d.ret.Topic(topic) != nil })
}
