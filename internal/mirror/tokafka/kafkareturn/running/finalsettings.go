package running

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// AcceptsMismatch reports whether the operator allows Kafka to end up different from the plan.
func (d *Operation) AcceptsMismatch() bool {
	return outcome.Accepted(d.Ret.Accepted).Has(outcome.Mismatch, "")
}

// CheckFinalSettings asks whether Kafka would take the final settings. Its policy sees only the values that
// change, so this proves something only once the temporary ones are in force.
func (d *Operation) CheckFinalSettings(ctx context.Context) error {
	if d.Ret.IsUndoing() || d.AcceptsMismatch() {
		return nil
	}
	values := source.ConfigValues{source.AllBrokers: writeback.Values(d.Ret.Settings, writeback.Before)}
	for _, t := range d.Ret.Topics {
		values[t.Name] = writeback.Values(writeback.Applied(t), writeback.After)
	}
	err := kafkaadmin.Validate(ctx, d.Kafka, values)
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

// ApplyFinal ends the temporary settings. An abort does not wait for those that Kafka forbids.
func (d *Operation) ApplyFinal(ctx context.Context, view kafkastate.View, values source.ConfigValues) error {
	if d.Ret.IsUndoing() {
		return kafkaadmin.ApplyFinal(ctx, d.Kafka, view.Brokers, values)
	}
	if d.Ret.Phase != meta.ReturnAborting && !d.AcceptsMismatch() {
		return explainForbidden(kafkaadmin.ApplyFinal(ctx, d.Kafka, view.Brokers, values))
	}
	left, err := kafkaadmin.ApplyAllowed(ctx, d.Kafka, view.Brokers, values)
	if len(left) > 0 {
		d.Progress.Remarks.Add("These settings KEEP their temporary values, because Kafka forbids the topics' own: " +
			phrase.Names(left) + ".")
	}
	return err
}

// RestoreSettings removes the temporary settings. On an abort, topics that Kafka had before get
// their old values back, also if a rebuild has deleted them. A topic that somebody else has recreated is left alone.
func (d *Operation) RestoreSettings(ctx context.Context) error {
	view, err := kafkastate.ReadView(ctx, d.Kafka, tasks.TopicsOf(d.Parts))
	if err != nil {
		return err
	}
	values := source.ConfigValues{source.AllBrokers: writeback.Values(d.Ret.Settings, writeback.Before)}
	for _, t := range d.Ret.Topics {
		at, stage := view.Topics[t.Name], writeback.Before
		mayHaveNewID := t.Recreates() && !d.Ret.Prepared && !findings.HasDeletedNothing(d.Ret)
		if at == nil || at.ID != t.KafkaID && !mayHaveNewID {
			continue
		}
		if d.Ret.Committed() || t.Mode == meta.ModeCreate {
			stage = writeback.After
		}
		values[t.Name] = writeback.Values(writeback.Applied(t), stage)
		_, planned := values[t.Name][writeback.CleanupPolicy]
		isCreated := t.Recreates() && (d.Ret.Prepared || at.ID != t.KafkaID)
		if !planned && isCreated && d.hasEmptyPolicy(t) {
			values[t.Name][writeback.CleanupPolicy] = new("")
		}
	}
	return d.ApplyFinal(ctx, view, values)
}

// hasEmptyPolicy reports whether a local topic has an empty cleanup.policy, which the stored plans of release 0.2.0 leave out.
func (d *Operation) hasEmptyPolicy(t meta.ReturnTopic) bool {
	local, ok := d.Env.Node.Image().Topic(t.ID)
	return ok && d.Env.Config.TopicText(local.Record.Configs, writeback.CleanupPolicy) == ""
}
