package clientplan

import (
	"fmt"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

var (
	noteElections = returnplan.Routine("elections", "Leader elections raise Kafka's epochs above this cluster's, so that clients "+
		"accept its leaders. They move no data, and the replicas get their order back. That applies to")
	notePassedEpochs = returnplan.Warning("passed-epochs", "Kafka has held more leader elections than this cluster since the failover. "+
		"A running consumer without a group rereads what was written here, unless its partition gets a record "+
		"during the cutover's preparation. That applies to")
)

// planElections decides for which topics the return raises Kafka's leader epochs.
func planElections(p *returnplan.Planning) {
	d := p.Draft
	for _, t := range p.Topics {
		obstacle := whyNotRaised(t)
		t.Plan.RaisesEpochs = obstacle == ""
		switch {
		case t.Plan.RaisesEpochs:
			t.Add(noteElections)
		case d.Return.MoveClients:
			t.Add(returnplan.Warning("hidden-epochs", "Kafka's leader epochs cannot be raised, because %s. Running consumers "+
				"without a group can then lose their positions, and the result names the clients to restart. That applies to", obstacle))
		}
		if t.Plan.RaisesEpochs && d.Return.MoveClients && hasPassedEpoch(t) {
			t.Add(notePassedEpochs)
		}
	}
}

// whyNotRaised says why Kafka's leader epochs of the topic cannot be raised, or returns "" if they can.
func whyNotRaised(t *returnplan.TopicDraft) string {
	d := t.Whole.Draft
	lacksFollower := func(c returnplan.ReplicaCount) bool { return c.InSync < 2 }
	switch {
	case t.Plan.Recreates() && t.Plan.Replicas == 1, !t.Plan.Recreates() && returnplan.LeastReplicas(d.Kafka.Access[t.Name]) < 2:
		return "an election needs a second replica"
	case !t.Plan.Recreates() && slices.ContainsFunc(d.Kafka.Access[t.Name].InSync, lacksFollower):
		return "an election needs a second in-sync replica"
	case slices.Max(elections(t)) > writeback.MaxElections:
		return fmt.Sprintf("this cluster's are more than %d higher, as after a failover with a large mirror.promotion.step",
			writeback.MaxElections)
	case d.Kafka.Denied.Has(acl.Alter):
		d.Permissions.Helpful.Add(returnplan.OnCluster, acl.Alter)
		return d.Lacks(acl.Alter, "the cluster")
	case !t.Plan.Recreates() && hasCordonedReplica(d, t.Name):
		return "Kafka does not reorder replicas while all log directories of one of their brokers are cordoned"
	}
	return ""
}

func hasCordonedReplica(d *returnplan.Draft, topic string) bool {
	for _, replicas := range d.Kafka.Access[topic].Placement {
		for _, broker := range replicas {
			dirs := returnplan.Ask(d, d.Known.Space, returnplan.SpaceQuestion{}).Brokers[broker]
			if len(dirs) > 0 && !slices.ContainsFunc(dirs, func(dir returnplan.LogDir) bool { return !dir.IsCordoned }) {
				return true
			}
		}
	}
	return false
}

// kafkaEpoch is the leader epoch with which the copy of a partition begins.
func kafkaEpoch(t *returnplan.TopicDraft, n int) types.LeaderEpoch {
	if t.At == nil || t.Plan.Recreates() || n >= len(t.At.Epochs) {
		return 0
	}
	return t.At.Epochs[n]
}

// elections returns the number of leader elections that each partition needs at Kafka.
func elections(t *returnplan.TopicDraft) []types.LeaderEpoch {
	counts := make([]types.LeaderEpoch, len(t.Partitions))
	for n, local := range t.Partitions {
		counts[n] = max(0, local.Epoch-kafkaEpoch(t, n)) + writeback.CutoverElections
	}
	return counts
}

// hasPassedEpoch reports whether records would get a higher epoch at Kafka than they have here.
func hasPassedEpoch(t *returnplan.TopicDraft) bool {
	for n, local := range t.Partitions {
		if local.Failover != nil && t.Surveys[n].Backlog.Records > 0 && kafkaEpoch(t, n) > local.Failover.PromotedEpoch {
			return true
		}
	}
	return false
}

// electionTime estimates the elections of all topics, which share their rounds.
func electionTime(p *returnplan.Planning, link writeback.Link) types.Millis {
	var rounds types.LeaderEpoch
	var total int64
	for _, t := range p.Topics {
		if !t.Plan.RaisesEpochs {
			continue
		}
		for _, n := range elections(t) {
			rounds = max(rounds, n)
			total += int64(n)
		}
	}
	return types.Millis(link.Elections(rounds, total, p.Draft.Kafka.HasZooKeeper) * 1000)
}
