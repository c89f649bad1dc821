package sourcerestore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/asclient/copytasks"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/sharedsteps"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// recreateOrSimplify is recreate, except that an undo does with fewer temporary settings if
// Kafka's policy rejects them. The topic's earlier settings have passed that policy once.
func (d *driver) recreateOrSimplify(ctx context.Context) error {
	err := d.recreate(ctx)
	if !d.Ret.IsUndoing() || source.CodeOf(err) != errcode.PolicyViolation {
		return err
	}
	rejected, named := errors.AsType[sharedsteps.CreationError](err)
	topics, changed := slices.Clone(d.Ret.Topics), false
	for i, t := range topics {
		if !named || t.Name == rejected.Topic {
			if t.Rejected == nil {
				topics[i].Rejected = t.Settings
			}
			topics[i].Settings = simplified(t)
			changed = changed || !slices.Equal(topics[i].Settings, t.Settings)
		}
	}
	if !changed {
		return err
	}
	return d.Update(ctx, func(r *meta.Return) { r.Topics = topics })
}

// retryRejectedSettings gives topics that are yet to be prepared their planned settings again.
// The operator may have changed Kafka's policy since it rejected them.
func retryRejectedSettings(r *meta.Return) {
	if r.Phase != meta.ReturnSaving && r.Phase != meta.ReturnPreparing {
		return
	}
	for i, t := range r.Topics {
		if t.Rejected != nil {
			r.Topics[i].Settings, r.Topics[i].Rejected = t.Rejected, nil
			// only a rejected creation names its topic; a rejected change simplifies them all
			writeback.Advance(r, writeback.StartOver)
		}
	}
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

// padExposed pads an undo's exposed topics, and gives them their own cleanup.policy before any record is
// written. A compacted topic keeps the policy delete if it has records without a key, or if it would be
// compacted during the copy. So does any topic if Kafka's policy rejects the change.
func (d *driver) padExposed(ctx context.Context) error {
	topics := slices.DeleteFunc(d.exposed(), func(t meta.ReturnTopic) bool { return !avoidsCompaction(t.Settings) })
	var parts []tasks.Part
	for _, t := range topics {
		for n, p := range tasks.PartsOf(t) {
			p.Newer = &tasks.Newer{From: t.Partitions[n].Trim}
			p.Final = &writeback.Retention{Compact: !hasEmptyPolicy(t.Settings), Ms: -1, Bytes: -1} // Compact checks the keys
			parts = append(parts, p)
		}
	}
	measured, err := d.inspectByTopic(ctx, tasks.Measure, parts)
	if err != nil {
		return err
	}
	var keyed []meta.ReturnTopic
	var padded []tasks.Part
	hasKeyless := func(r tasks.Result) bool { return r.Survey.Forecast.Keyless > 0 }
	for _, t := range topics {
		if err := measured[t.Name].Failure(); err != nil {
			return err
		}
		if !slices.ContainsFunc(measured[t.Name].Results, hasKeyless) {
			keyed = append(keyed, t)
			padded = append(padded, tasks.PartsOf(t)...)
		}
	}
	if len(keyed) == 0 {
		return nil
	}
	if _, err := d.Run(ctx, copytasks.Pad, padded); err != nil {
		return err
	}
	return source.Overlap(ctx, len(keyed), source.RequestsAtOnce, func(i int) error {
		_, err := d.applyOwnPolicy(ctx, keyed[i])
		if code := source.CodeOf(err); code == errcode.PolicyViolation || code == errcode.InvalidConfig {
			return nil
		}
		return err
	})
}

// exposed returns the topics of an undo to which retention applies only during the copy.
func (d *driver) exposed() []meta.ReturnTopic {
	if !d.Ret.IsUndoing() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.Ret.Topics), func(t meta.ReturnTopic) bool { return !sharedsteps.IsExposed(t.Settings) })
}

// protectVerified ends the retention of an undo's exposed topics, and checks that it has deleted nothing.
// This is the last phase from which the undo can start over.
func (d *driver) protectVerified(ctx context.Context) error {
	topics := d.exposed()
	return source.Overlap(ctx, len(topics), source.RequestsAtOnce, func(i int) error {
		t := topics[i]
		view, err := d.applyOwnPolicy(ctx, t)
		if err != nil {
			return err
		}
		spans, err := view.Spans(ctx, d.Kafka, []string{t.Name})
		if err != nil {
			return err
		}
		return checkStarts(t, spans[t.Name])
	})
}

func checkStarts(t meta.ReturnTopic, span meta.SavedTopic) error {
	if len(span.Starts) < len(t.Partitions) {
		return fmt.Errorf("the source does not list all partitions of topic %s", t.Name)
	}
	for n, p := range t.Partitions {
		if span.Starts[n] > p.Trim {
			return halts.Errorf(meta.HaltInterference, "%s-%d: the source's retention has deleted offsets %d to %d of the "+
				"copy; allow retention.ms=-1 and retention.bytes=-1 there, and repeat --abort",
				t.Name, n, p.Trim, span.Starts[n]-1)
		}
	}
	return nil
}

// applyOwnPolicy gives a topic its final cleanup.policy.
func (d *driver) applyOwnPolicy(ctx context.Context, t meta.ReturnTopic) (kafkastate.View, error) {
	view, err := kafkastate.ReadView(ctx, d.Kafka, []string{t.Name})
	if err != nil {
		return view, err
	}
	if at := view.Topics[t.Name]; at != nil && at.ID != t.KafkaID {
		return view, halts.ErrTopicReplaced
	}
	policy := writeback.Values(t.Settings, writeback.After)[writeback.CleanupPolicy]
	if err := d.Configure(ctx, view, source.ConfigValues{t.Name: {writeback.CleanupPolicy: policy}}); err != nil {
		return view, err
	}
	host.Sleep(ctx, running.ApplyPause)
	return view, ctx.Err()
}

// avoidsCompaction reports whether a topic's own cleanup.policy would leave the copy uncompacted.
func avoidsCompaction(settings []meta.ReturnSetting) bool {
	return hasEmptyPolicy(settings) || slices.ContainsFunc(settings, writeback.SuspendsCompaction)
}

func hasEmptyPolicy(settings []meta.ReturnSetting) bool {
	return slices.ContainsFunc(settings, func(s meta.ReturnSetting) bool { return s.Key == writeback.CleanupPolicy && s.EmptyAfter })
}
