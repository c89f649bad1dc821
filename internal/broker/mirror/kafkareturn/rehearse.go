package kafkareturn

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/mirror/kafkaadmin"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/outcome"
	"tidemark/internal/core/verdict"
	"tidemark/internal/source"
)

const noteUnrehearsed = "The replacement of these topics is not rehearsed, because the user lacks the rights. It is unproven that Kafka's policies let them be created again"

func namesOf(topics []meta.ReturnTopic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.Name
	}
	return names
}

// toRehearse leaves out the topics for which the operator has waived the rehearsal.
func toRehearse(topics []meta.ReturnTopic, accepted outcome.Accepted) []meta.ReturnTopic {
	return slices.DeleteFunc(slices.Clone(topics), func(t meta.ReturnTopic) bool { return accepted.Has(outcome.Unrehearsed, t.Name) })
}

// refusal explains a rejected rehearsal.
func refusal(rejected map[string]error) string {
	topics := slices.Sorted(maps.Keys(rejected))
	name := outcome.Unrehearsed.On(topics[0])
	if len(topics) > 1 {
		name = string(outcome.Unrehearsed)
	}
	return fmt.Sprintf("Kafka would not create %s again: %s. Change its policy. If the policy objects only to the rehearsal's name or extra partitions, add --accept %s",
		verdict.Names(topics), verdict.Brief(rejected[topics[0]].Error()), name)
}

// offlineReplicas names the partitions with a replica that is down. Kafka may not finish deleting those.
func offlineReplicas(topics []string, access map[string]source.TopicAccess) (partitions []string) {
	for _, name := range topics {
		for _, c := range access[name].InSync {
			if c.Offline > 0 {
				partitions = append(partitions, fmt.Sprintf("%s-%d", name, c.Partition))
			}
		}
	}
	return partitions
}

func (p *planner) rehearsal() kafkaadmin.Rehearsal {
	return kafkaadmin.Rehearsal{Kafka: p.kafka, ID: p.ret.ID}
}

// planRehearsal blocks unless Kafka would delete the topics and create them again. It returns the
// command that grants what a rehearsal lacks.
func (p *planner) planRehearsal(ctx context.Context) (grants []string, err error) {
	deleted := p.deleted(p.ret.Topics)
	if len(deleted) == 0 {
		return nil, nil
	}
	p.blockers.about("Start Kafka's brokers first, because replicas of these partitions are offline and their topics cannot be replaced safely", offlineReplicas(namesOf(deleted), p.access)...)
	if len(p.blockers.order) > 0 { // the settings may be incomplete
		return nil, nil
	}
	if err := p.rehearsal().CheckDeletion(ctx, p.view.Controller); err != nil {
		return nil, p.blockIfRejected(err)
	}
	outlook, err := p.rehearsal().Check(ctx, p.view.Controller, toRehearse(deleted, p.ret.Accepted))
	if err != nil {
		return nil, p.blockIfRejected(err)
	}
	if len(outlook.Rejected) > 0 {
		p.blockers.add(refusal(outlook.Rejected))
	}
	p.notes.about(noteUnrehearsed, outlook.Denied...)
	for topics := range slices.Chunk(outlook.Denied, source.NamesPerGrant) {
		prefixes := make([]string, len(topics))
		for i, name := range topics {
			prefixes[i] = kafkaadmin.Prefix(name)
		}
		on := source.Resources("topic", prefixes) + " --resource-pattern-type prefixed"
		grants = append(grants, p.kafka.Config().GrantCommand(kafkaadmin.RehearsalRights, on)+"  # optional: the rehearsal")
	}
	return grants, nil
}

func (d *driver) rehearsal() kafkaadmin.Rehearsal {
	return kafkaadmin.Rehearsal{Kafka: d.kafka, ID: fmt.Sprint(d.ret.Plan, " ", d.ret.StartedAt)}
}

// replacing returns those of the topics that may take the place of one at Kafka.
func (d *driver) replacing(topics []meta.ReturnTopic) []meta.ReturnTopic {
	return slices.DeleteFunc(slices.Clone(topics), func(t meta.ReturnTopic) bool {
		return t.Mode != meta.ModeRebuild && (t.Past == nil || !d.ret.ToSource.Replace)
	})
}

// rehearse tries the replacement of each topic that the operation will delete. It returns a note
// about those that it could not try.
func (d *driver) rehearse(ctx context.Context, topics []meta.ReturnTopic) ([]string, error) {
	topics = d.replacing(topics)
	if len(topics) == 0 {
		return nil, nil
	}
	view, err := viewKafka(ctx, d.kafka, namesOf(topics))
	if err != nil {
		return nil, err
	}
	if err := d.removeRehearsal(ctx); err != nil {
		return nil, err
	}
	topics = slices.DeleteFunc(toRehearse(topics, d.ret.Accepted), func(t meta.ReturnTopic) bool { return view.topics[t.Name] == nil })
	outlook, err := d.rehearsal().Check(ctx, view.Controller, topics)
	if err != nil {
		return nil, err
	}
	if len(outlook.Rejected) > 0 {
		return nil, haltf(meta.HaltRehearsal, "nothing was deleted. %s", refusal(outlook.Rejected))
	}
	err = d.rehearsal().Run(ctx, outlook.Possible)
	if kafkaadmin.IsRefusal(err) {
		return nil, haltf(meta.HaltRehearsal, "nothing was deleted, because Kafka rejected the rehearsal: %w. If it would accept the real topics and records, add --accept %s", err, outcome.Unrehearsed)
	}
	var notes findings
	notes.about(noteUnrehearsed, outlook.Denied...)
	return notes.lines(), err
}

// removeRehearsal deletes what an interrupted rehearsal has left.
func (d *driver) removeRehearsal(ctx context.Context) error {
	return d.rehearsal().Remove(ctx, d.replacing(d.ret.Topics))
}

// rehearseAndSave is the first phase of a return. The preview has named what cannot be rehearsed.
func (d *driver) rehearseAndSave(ctx context.Context) error {
	if !d.rehearsed {
		if _, err := d.rehearse(ctx, d.ret.Topics); err != nil {
			return err
		}
	}
	d.rehearsed = true
	return d.save(ctx)
}

// checkReplicasOnline fails while a replica of a topic that is about to be deleted is offline.
func (d *driver) checkReplicasOnline(ctx context.Context, topics []string) error {
	access, err := d.kafka.TopicAccess(ctx, topics)
	if offline := offlineReplicas(topics, access); len(offline) > 0 {
		return fmt.Errorf("start Kafka's brokers; replicas of %s are offline", verdict.Names(offline))
	}
	return err
}
