package kafkareturn

import (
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
// and gives them their own cleanup.policy before any record is written. A topic keeps the policy delete
// if it has records without a key, or if Kafka refuses the change.
func (d *driver) padExposed(ctx context.Context) error {
	for _, t := range d.ret.Topics {
		if !d.ret.IsUndoing() || !isExposed(t.Settings) {
			continue
		}
		parts := partsOf(t)
		for i := range parts {
			parts[i].Final = &writeback.Retention{Compact: true, Ms: -1, Bytes: -1} // so that keys are checked
		}
		measured, err := d.inspect(ctx, taskMeasure, parts)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(measured.Results, func(r result) bool { return r.Survey.Forecast.Keyless > 0 }) {
			continue
		}
		if _, err := d.run(ctx, taskPad, partsOf(t)); err != nil {
			return err
		}
		view, err := viewKafka(ctx, d.kafka, []string{})
		if err != nil {
			return err
		}
		policy := writeback.Values(t.Settings, writeback.After)[writeback.CleanupPolicy]
		err = d.configure(ctx, view, source.ConfigValues{t.Name: {writeback.CleanupPolicy: policy}})
		if err != nil && !kafkaadmin.IsRefusal(err) {
			return err
		}
		host.Sleep(ctx, applyPause)
	}
	return ctx.Err()
}

// isExposed reports whether a copy would be safer under the topic's own cleanup.policy than under the
// temporary one: compaction is suspended, retention is not, and only the temporary policy deletes.
func isExposed(settings []meta.ReturnSetting) bool {
	temporary := map[string]bool{}
	for _, s := range settings {
		temporary[s.Key] = s.During != s.After
		if s.Key == writeback.CleanupPolicy && strings.Contains(s.After, "delete") {
			return false
		}
	}
	suspendsRetention := temporary[writeback.RetentionMs] || temporary[writeback.RetentionBytes]
	return temporary[writeback.CleanupPolicy] && temporary[writeback.CompactionLag] && !suspendsRetention
}
