package kafkareturn

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/broker/mirror/aclfence"
	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

const (
	propagationTimeout = 10 * time.Second
	propagationPoll    = 20 * time.Millisecond
	// applyPause covers the moment between a broker reporting a config and its logs obeying it.
	applyPause       = 500 * time.Millisecond
	topicsPerRequest = 500
	// configsPerRequest stays below the 10,000 metadata records that Kafka's controller accepts.
	configsPerRequest = 9000
)

// prepare gives Kafka the topics, partitions and settings that the copy needs.
func (d *driver) prepare(ctx context.Context) error {
	view, err := viewKafka(ctx, d.kafka, topicsOf(d.parts))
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
	err = propagated(ctx, func() (err error) {
		view, err = viewKafka(ctx, d.kafka, topicsOf(d.parts))
		for _, t := range d.ret.Topics {
			if at := view.topics[t.Name]; at == nil || len(at.Partitions) < len(t.Partitions) || t.Mode == meta.ModeRebuild && at.ID == t.KafkaID {
				return cmp.Or(err, fmt.Errorf("topic %s is not ready at Kafka", t.Name))
			}
		}
		return err
	})
	if err == nil {
		err = d.configure(ctx, view, values)
	}
	if err == nil && d.ret.LiftFence {
		err = aclfence.Remove(ctx, d.kafka, d.sourceFence())
	}
	if err != nil {
		return err
	}
	host.Sleep(ctx, applyPause)
	return d.update(ctx, func(r *meta.Return) {
		r.Phase, r.Prepared = meta.ReturnCopying, true
		for i, t := range r.Topics {
			r.Topics[i].KafkaID = view.topics[t.Name].ID
		}
	})
}

func recreates(mode string) bool { return mode == meta.ModeCreate || mode == meta.ModeRebuild }

func (d *driver) prepareTopic(ctx context.Context, view kafkaView, t meta.ReturnTopic) error {
	switch at := view.topics[t.Name]; {
	case !recreates(t.Mode) && (at == nil || at.ID != t.KafkaID):
		return permanentf("topic %s has been deleted at Kafka since the plan was made", t.Name)
	case at == nil:
		return d.createTopic(ctx, view, t, writeback.During)
	case recreates(t.Mode) && len(at.Partitions) > len(t.Partitions):
		return permanentf("somebody else has given topic %s %d partitions at Kafka", t.Name, len(at.Partitions))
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
func (d *driver) deleteSaved(ctx context.Context, view kafkaView, t meta.ReturnTopic) error {
	for tp, b := range view.bounds(ctx, d.kafka, partsOf(t)) {
		if planned := t.Partitions[tp.Partition].End; b.Err != nil || b.End != planned {
			return fmt.Errorf("%s: %w", tp, cmp.Or(b.Err, movedSincePlan(planned, b.End)))
		}
	}
	return d.kafka.DeleteTopic(ctx, view.Controller, t.KafkaID)
}

func (d *driver) createTopic(ctx context.Context, view kafkaView, t meta.ReturnTopic, at writeback.Stage) error {
	topic := source.NewTopic{Name: t.Name, Partitions: int32(len(t.Partitions)), Replicas: t.Replicas, Configs: writeback.Values(t.Settings, at)}
	if _, err := d.kafka.CreateTopic(ctx, view.Controller, topic, false); source.CodeOf(err) != errcode.TopicAlreadyExists {
		return err
	}
	return nil
}

// configure sets configs and waits until every live broker reports them.
func (d *driver) configure(ctx context.Context, view kafkaView, values source.ConfigValues) error {
	maps.DeleteFunc(values, func(_ string, configs map[string]*string) bool { return len(configs) == 0 })
	perRequest := topicsPerRequest
	for _, configs := range values {
		perRequest = min(perRequest, configsPerRequest/len(configs))
	}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(values)), perRequest) {
		chunk := source.ConfigValues{}
		for _, name := range names {
			chunk[name] = values[name]
		}
		if err := d.kafka.AlterConfigs(ctx, chunk, false); err != nil {
			return err
		}
	}
	for _, b := range view.Brokers {
		err := propagated(ctx, func() error {
			have, err := d.kafka.ConfigsAt(ctx, b.ID, values)
			for name, configs := range values {
				for key, value := range configs {
					if !writeback.IsApplied(have[name][key], value) {
						return cmp.Or(err, fmt.Errorf("broker %d of Kafka has not applied the new %s to %s", b.ID, key, cmp.Or(name, "itself")))
					}
				}
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// propagated polls until a change shows.
func propagated(ctx context.Context, check func() error) error {
	for began := time.Now(); ; {
		if err := check(); err == nil || isPermanent(err) || time.Since(began) > propagationTimeout || !host.Sleep(ctx, propagationPoll) {
			return err
		}
	}
}

// sourceFence is the part of a switchover's ACL fence that covers the returned topics, or nil.
func (d *driver) sourceFence() *meta.SourceFence {
	if d.rec.SourceClusterID != d.ret.ClusterID {
		return nil
	}
	return aclfence.Select(d.rec.SourceFence, func(topic string) bool { return d.ret.Topic(topic) != nil })
}
