package planning

import (
	"context"
	"slices"

	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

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
	p.notes.AddFor(blocker("offline-replicas", "Start Kafka's brokers first, "+
		"because replicas of these partitions are offline and their topics cannot be replaced safely"),
		kafkastate.OfflineReplicas(planrecord.NamesOf(deleted), p.access)...)
	if p.isBlocked() { // the settings may be incomplete
		return nil, nil
	}
	if err := p.rehearsal().CheckDeletion(ctx, p.view.Controller); err != nil {
		return nil, p.blockIfRejected(err)
	}
	outlook, err := p.rehearsal().Check(ctx, p.view.Controller, planrecord.ToRehearse(deleted, p.ret.Accepted))
	if err != nil {
		return nil, p.blockIfRejected(err)
	}
	if len(outlook.Rejected) > 0 {
		p.notes.Add(blocker("rehearsal", "%s", findings.RejectedRehearsal(outlook.Rejected)))
	}
	p.notes.AddFor(findings.Unrehearsed, outlook.Denied...)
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
