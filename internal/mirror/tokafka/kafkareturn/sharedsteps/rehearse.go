package sharedsteps

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
)

func (d *Steps) rehearsal() kafkaadmin.Rehearsal {
	return kafkaadmin.Rehearsal{Kafka: d.Kafka, ID: fmt.Sprint(d.Ret.Plan, " ", d.Ret.StartedAt), Guest: d.Ret.Guest}
}

// replacing returns those of the topics that may take the place of one at Kafka.
func (d *Steps) replacing(topics []meta.ReturnTopic) []meta.ReturnTopic {
	return slices.DeleteFunc(slices.Clone(topics), func(t meta.ReturnTopic) bool {
		return t.Mode != meta.ModeRebuild && !d.replacesAll
	})
}

// Rehearse tries each rebuild. The preview has named what cannot be rehearsed.
func (d *Steps) Rehearse(ctx context.Context) error {
	_, err := d.RehearseReplacing(ctx, d.Ret.Topics)
	return err
}

// RehearseReplacing tries the replacement of each topic that the operation will delete. It returns a note
// about those that it could not try.
func (d *Steps) RehearseReplacing(ctx context.Context, topics []meta.ReturnTopic) ([]string, error) {
	topics = d.replacing(topics)
	if len(topics) == 0 {
		return nil, nil
	}
	view, err := kafkastate.ReadView(ctx, d.Kafka, planrecord.NamesOf(topics))
	if err != nil {
		return nil, err
	}
	if err := d.RemoveRehearsal(ctx); err != nil {
		return nil, err
	}
	topics = slices.DeleteFunc(planrecord.ToRehearse(topics, d.Ret.Accepted), func(t meta.ReturnTopic) bool {
		return view.Topics[t.Name] == nil
	})
	outlook, err := d.rehearsal().Check(ctx, view.Controller, topics)
	if err != nil {
		return nil, err
	}
	if len(outlook.Rejected) > 0 {
		return nil, halts.Errorf(meta.HaltRehearsal, "nothing was deleted. %s", findings.RejectedRehearsal(outlook.Rejected))
	}
	if err := d.checkNoOperator(ctx); err != nil {
		return nil, err
	}
	err = d.rehearsal().Run(ctx, outlook.Possible)
	if kafkaadmin.IsRefusal(err) {
		return nil, halts.Errorf(meta.HaltRehearsal, "nothing was deleted, because Kafka rejected the rehearsal: %w. "+
			"If it would accept the real topics and records, add --accept %s", err, outcome.Unrehearsed)
	}
	if err != nil {
		return nil, err
	}
	return findings.Unrehearsed.Naming(outlook.Denied...), nil
}

// RemoveRehearsal deletes what an interrupted rehearsal has left.
func (d *Steps) RemoveRehearsal(ctx context.Context) error {
	return d.rehearsal().Remove(ctx, d.replacing(d.Ret.Topics))
}

// CheckReplicasOnline fails while a replica of a topic that is about to be deleted is offline.
func (d *Steps) CheckReplicasOnline(ctx context.Context, topics []string) error {
	access, err := d.Kafka.TopicAccess(ctx, topics)
	if offline := kafkastate.OfflineReplicas(topics, access); len(offline) > 0 {
		return fmt.Errorf("start Kafka's brokers; replicas of %s are offline", phrase.Names(offline))
	}
	return err
}
