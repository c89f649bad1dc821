package kafkareturn

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/kafkaadmin"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

// creationError is Kafka's failure to create a topic.
type creationError struct {
	error
	topic string
}

func (e creationError) Unwrap() error { return e.error }

// recreateOrSimplify is recreate, except that an undo does with fewer temporary settings if
// Kafka's policy rejects them. The topic's earlier settings have passed that policy once.
func (d *driver) recreateOrSimplify(ctx context.Context) error {
	err := d.recreate(ctx)
	if !d.ret.IsUndoing() || source.CodeOf(err) != errcode.PolicyViolation {
		return err
	}
	rejected, named := errors.AsType[creationError](err)
	topics, changed := slices.Clone(d.ret.Topics), false
	for i, t := range topics {
		if !named || t.Name == rejected.topic {
			topics[i].Settings = simplified(t)
			changed = changed || !slices.Equal(topics[i].Settings, t.Settings)
		}
	}
	if !changed {
		return err
	}
	return d.update(ctx, func(r *meta.Return) { r.Topics = topics })
}

// simplified returns a topic's settings without the temporary values that are the most dispensable.
//
// Retention must not apply to a compacted topic, so the temporary policy delete ends with the unlimited
// retention. Only padding cannot do without it; see padExposed.
func simplified(t meta.ReturnTopic) []meta.ReturnSetting {
	padded := slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool { return p.Trim > 0 })
	for _, isDispensable := range []func(key string) bool{
		func(key string) bool {
			return key == writeback.RetentionMs || key == writeback.RetentionBytes || key == writeback.CleanupPolicy && !padded
		},
		func(key string) bool { return key != writeback.CleanupPolicy && key != writeback.TimestampType },
		func(string) bool { return true },
	} {
		settings := slices.Clone(t.Settings)
		for i, s := range settings {
			if isDispensable(s.Key) {
				settings[i].During, settings[i].EmptyDuring = s.After, s.EmptyAfter
			}
		}
		if !slices.Equal(settings, t.Settings) {
			return settings
		}
	}
	return t.Settings
}

// padExposed pads an undo's compacted topics to which Kafka's retention would apply during the copy,
// and gives them their own cleanup.policy before any record is written.
func (d *driver) padExposed(ctx context.Context) error {
	if !d.ret.IsUndoing() {
		return nil
	}
	view, err := viewKafka(ctx, d.kafka, topicsOf(d.parts))
	if err != nil {
		return err
	}
	configs, err := kafkaadmin.Describe(ctx, d.kafka, view.existing(topicsOf(d.parts)))
	if err != nil {
		return err
	}
	var parts []part
	policies := source.ConfigValues{}
	for _, t := range d.ret.Topics {
		if isExposed(t, configs[t.Name]) {
			parts = append(parts, partsOf(t)...)
			policies[t.Name] = map[string]*string{writeback.CleanupPolicy: writeback.Values(t.Settings, writeback.After)[writeback.CleanupPolicy]}
		}
	}
	if len(parts) == 0 {
		return nil
	}
	if _, err := d.run(ctx, taskPad, parts); err != nil {
		return err
	}
	if err := d.configure(ctx, view, policies); err != nil {
		return err
	}
	host.Sleep(ctx, applyPause)
	return ctx.Err()
}

// isExposed reports whether only a temporary cleanup.policy makes a retention limit apply to a topic.
func isExposed(t meta.ReturnTopic, atKafka source.TopicConfigs) bool {
	isLimited := func(key string) bool { return cmp.Or(atKafka.Set[key], atKafka.Inherited[key], "-1") != "-1" }
	isTemporary := slices.ContainsFunc(t.Settings, func(s meta.ReturnSetting) bool {
		return s.Key == writeback.CleanupPolicy && s.During != s.After && !strings.Contains(s.After, "delete")
	})
	return isTemporary && (isLimited(writeback.RetentionMs) || isLimited(writeback.RetentionBytes))
}
