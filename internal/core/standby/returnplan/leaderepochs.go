package returnplan

import (
	"fmt"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

var (
	noteElections = routine("elections", "Leader elections raise Kafka's epochs above this cluster's, so that clients "+
		"accept its leaders. They move no data, and the replicas get their order back. That applies to")
	notePassedEpochs = warning("passed-epochs", "Kafka has held more leader elections than this cluster since the failover. "+
		"A running consumer without a group rereads what was written here, unless its partition gets a record "+
		"during the cutover's preparation. That applies to")
)

// planElections decides for which topics the return raises Kafka's leader epochs.
func planElections(p *planning) {
	d := p.draft
	for _, t := range p.topics {
		obstacle := t.whyNotRaised()
		t.plan.RaisesEpochs = obstacle == ""
		switch {
		case t.plan.RaisesEpochs:
			t.add(noteElections)
		case d.Return.MoveClients:
			t.add(warning("hidden-epochs", "Kafka's leader epochs cannot be raised, because %s. Running consumers "+
				"without a group can then lose their positions, and the result names the clients to restart. That applies to", obstacle))
		}
		if t.plan.RaisesEpochs && d.Return.MoveClients && t.hasPassedEpoch() {
			t.add(notePassedEpochs)
		}
	}
}

// whyNotRaised says why Kafka's leader epochs of the topic cannot be raised, or returns "" if they can.
func (t *topic) whyNotRaised() string {
	d := t.p.draft
	lacksFollower := func(c ReplicaCount) bool { return c.InSync < 2 }
	switch {
	case t.plan.Recreates() && t.plan.Replicas == 1, !t.plan.Recreates() && leastReplicas(d.Kafka.Access[t.Name]) < 2:
		return "an election needs a second replica"
	case !t.plan.Recreates() && slices.ContainsFunc(d.Kafka.Access[t.Name].InSync, lacksFollower):
		return "an election needs a second in-sync replica"
	case slices.Max(t.elections()) > writeback.MaxElections:
		return fmt.Sprintf("this cluster's are more than %d higher, as after a failover with a large mirror.promotion.step",
			writeback.MaxElections)
	case d.Kafka.Denied.Has(acl.Alter):
		d.Permissions.Helpful.Add(OnCluster, acl.Alter)
		return d.Lacks(acl.Alter, "the cluster")
	}
	return ""
}

// kafkaEpoch is the leader epoch with which the copy of a partition begins.
func (t *topic) kafkaEpoch(n int) types.LeaderEpoch {
	if t.at == nil || t.plan.Recreates() || n >= len(t.at.Epochs) {
		return 0
	}
	return t.at.Epochs[n]
}

// elections returns the number of leader elections that each partition needs at Kafka.
func (t *topic) elections() []types.LeaderEpoch {
	counts := make([]types.LeaderEpoch, len(t.Partitions))
	for n, local := range t.Partitions {
		counts[n] = max(0, local.Epoch-t.kafkaEpoch(n)) + writeback.CutoverElections
	}
	return counts
}

// hasPassedEpoch reports whether records would get a higher epoch at Kafka than they have here.
func (t *topic) hasPassedEpoch() bool {
	for n, local := range t.Partitions {
		if local.Failover != nil && t.surveys[n].Backlog.Records > 0 && t.kafkaEpoch(n) > local.Failover.PromotedEpoch {
			return true
		}
	}
	return false
}

// electionTime estimates the elections of all topics, which share their rounds.
func electionTime(p *planning, link writeback.Link) types.Millis {
	var rounds types.LeaderEpoch
	var total int64
	for _, t := range p.topics {
		if !t.plan.RaisesEpochs {
			continue
		}
		for _, n := range t.elections() {
			rounds = max(rounds, n)
			total += int64(n)
		}
	}
	return types.Millis(link.Elections(rounds, total) * 1000)
}
