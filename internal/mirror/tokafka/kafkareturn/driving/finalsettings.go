package driving

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// acceptsMismatch reports whether the operator allows Kafka to end up different from the plan.
func (d *operation) acceptsMismatch() bool {
	return outcome.Accepted(d.ret.Accepted).Has(outcome.Mismatch, "")
}

// checkFinalSettings asks whether Kafka would take the final settings. Its policy sees only the values that
// change, so this proves something only once the temporary ones are in force.
func (d *operation) checkFinalSettings(ctx context.Context) error {
	if d.ret.IsUndoing() || d.acceptsMismatch() {
		return nil
	}
	values := source.ConfigValues{source.AllBrokers: writeback.Values(d.ret.Settings, writeback.Before)}
	for _, t := range d.ret.Topics {
		values[t.Name] = writeback.Values(writeback.Applied(t), writeback.After)
	}
	err := kafkaadmin.Validate(ctx, d.kafka, values)
	if source.CodeOf(err) == source.CodeUnknownTopicOrPartition { // the copy reports that
		return nil
	}
	return explainForbidden(err)
}

func explainForbidden(err error) error {
	if !kafkaadmin.IsForbidden(err) {
		return err
	}
	return fmt.Errorf("the final settings are rejected: %w. Change Kafka's policy, "+
		"or add --accept %s to keep the temporary values",
		err, outcome.Mismatch)
}

// applyFinal ends the temporary settings. An abort does not wait for those that Kafka forbids.
func (d *operation) applyFinal(ctx context.Context, view kafkastate.View, values source.ConfigValues) error {
	if d.ret.IsUndoing() {
		return kafkaadmin.ApplyFinal(ctx, d.kafka, view.Brokers, values)
	}
	if d.ret.Phase != meta.ReturnAborting && !d.acceptsMismatch() {
		return explainForbidden(kafkaadmin.ApplyFinal(ctx, d.kafka, view.Brokers, values))
	}
	left, err := kafkaadmin.ApplyAllowed(ctx, d.kafka, view.Brokers, values)
	if len(left) > 0 {
		d.shown.remarks.add("These settings KEEP their temporary values, because Kafka forbids the topics' own: " +
			phrase.Names(left) + ".")
	}
	return err
}

// restoreSettings removes the temporary settings. On an abort, topics that Kafka had before get
// their old values back, also if a rebuild has deleted them. A topic that somebody else has recreated is left alone.
func (d *operation) restoreSettings(ctx context.Context) error {
	view, err := kafkastate.ReadView(ctx, d.kafka, tasks.TopicsOf(d.parts))
	if err != nil {
		return err
	}
	values := source.ConfigValues{source.AllBrokers: writeback.Values(d.ret.Settings, writeback.Before)}
	for _, t := range d.ret.Topics {
		at, stage := view.Topics[t.Name], writeback.Before
		mayHaveNewID := t.Recreates() && !d.ret.Prepared
		if at == nil || at.ID != t.KafkaID && !mayHaveNewID {
			continue
		}
		if d.ret.Committed() || t.Mode == meta.ModeCreate {
			stage = writeback.After
		}
		values[t.Name] = writeback.Values(writeback.Applied(t), stage)
	}
	return d.applyFinal(ctx, view, values)
}
