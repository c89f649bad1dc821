package returnplan

import (
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/types"
)

// Tails that `tidemark kafka truncate` has moved from Kafka's files to the vault.

var (
	noteTruncated = note.Outcome.Of("truncated").Says("A truncation has moved Kafka's unmirrored records to the vault in")
	noteTailBack  = Warning("tail-back", "Kafka has unmirrored records again in these truncated topics, from a broker that was "+
		"missed, a late transaction marker or a client").Asks("Stop Kafka and truncate every broker again, or choose " +
		"--append or --rebuild.")
	blockMissedBrokers = Blocker("missed-brokers", "An unclean election would bring the unmirrored records back and drop the "+
		"returned records. Truncate these brokers too, wait until their replicas are in sync, or reassign those if a broker is gone")
	noteReopened = Detail("reopened", "The return first aborts the transactions that a truncation has reopened, "+
		"as the failover has done here, in")
)

// truncation knows which of Kafka's replicas have been truncated.
type truncation struct {
	kafka   *Kafka
	reports map[types.BrokerID]meta.TruncatedBroker
	// replicas counts each broker's replicas of the mirrored partitions.
	replicas map[types.BrokerID]int
	// mayHideMissed is as in Mirror.
	mayHideMissed bool
}

func newTruncation(p *Planning) truncation {
	tr := truncation{
		kafka: &p.Facts.Kafka, reports: map[types.BrokerID]meta.TruncatedBroker{}, replicas: map[types.BrokerID]int{},
		mayHideMissed: p.Facts.Mirror.MayHideMissed,
	}
	for _, report := range p.Facts.Mirror.Truncated {
		tr.reports[report.Broker] = report
	}
	for _, t := range p.Topics {
		for n, brokers := range tr.kafka.Access[t.Name].Placement {
			if int(n) >= len(t.Partitions) || !t.Partitions[n].WasMirrored {
				continue
			}
			for _, broker := range brokers {
				tr.replicas[broker]++
			}
		}
	}
	return tr
}

// missed returns the brokers whose replica of a partition is not known to be truncated.
func (tr truncation) missed(tp types.TopicPartition) (brokers []types.BrokerID) {
	for _, broker := range tr.kafka.Access[tp.Topic].Placement[tp.Partition] {
		report := tr.reports[broker]
		sawAllDirectories := report.Replicas >= tr.replicas[broker] && !tr.mayHideMissed
		if !sawAllDirectories || !report.HasTruncated(tp) {
			brokers = append(brokers, broker)
		}
	}
	return brokers
}

// isInSync reports whether all replicas of a partition follow its leader, which makes a missed one drop its tail.
func (tr truncation) isInSync(tp types.TopicPartition) bool {
	access := tr.kafka.Access[tp.Topic]
	return !slices.Contains(access.Offline, tp.String()) && slices.ContainsFunc(access.InSync, func(c ReplicaCount) bool {
		return c.Partition == tp.Partition && c.InSync == c.Replicas
	})
}

// checkReplicas finds a partition whose tail was truncated although one replica may have compacted it, because it was
// left alone for that or never examined. That replica drops the tail as a follower, and still lacks the values that
// the tail had replaced.
func (tr truncation) checkReplicas(t *TopicDraft) {
	for n, s := range t.Surveys {
		if HasTail(s) {
			continue
		}
		switch {
		case t.Partitions[n].MayBeCompacted:
			t.NeedsRebuild = "one of Kafka's replicas has compacted it with unmirrored records that are now gone"
			return
		case t.Compact && len(t.Partitions[n].Tails) > 0 && len(tr.missed(t.Partition(n))) > 0:
			t.NeedsRebuild = "a replica that was not truncated may have compacted it, " +
				"which `kafka truncate` on its broker checks"
		}
	}
}

// hasUncertainTruncation reports whether a truncated tail can have records that Kafka had dropped in an election, or those of a
// transaction whose first commit marker was mirrored. The local log shows the latter only while it has them.
func (t *TopicDraft) hasUncertainTruncation() bool {
	for n, s := range t.Surveys {
		local := t.Partitions[n]
		for _, tail := range local.Tails {
			mayBeCommitted := tail.Before > 0 && local.Failover != nil && tail.Point < local.Failover.LogEnd
			if tail.IsContested || s.ContestsTruncated || mayBeCommitted && s.Start > tail.Point-tail.Before {
				return true
			}
		}
	}
	return false
}

// place gives a placed topic the entries that its replay needs.
func (tr truncation) place(t *TopicDraft) {
	for n, local := range t.Partitions {
		for _, tail := range local.Tails {
			t.Plan.Partitions[n].Truncated = append(t.Plan.Partitions[n].Truncated, tail.ID)
			t.Add(noteTruncated)
			if !meta.RemovesTail(t.Plan.Mode) && HasTail(t.Surveys[n]) {
				t.Add(noteTailBack)
			}
		}
		if t.Whole.Facts.Mirror.WasTruncated && local.Down > len(local.Replicas)/2 {
			t.Add(Blocker("nodes-down", "Only nodes that are down may have the records that were truncated at "+
				"Kafka. Start a majority of the replicas of"))
		}
	}
	if len(tr.reports) == 0 || t.Plan.Recreates() || !t.WasMirrored || t.Whole.Draft.way().Truncates {
		return
	}
	var missed []string // of every partition, because only a missed broker may have had a tail
	for n := range tr.kafka.Access[t.Name].Placement {
		isAtLeader := int(n) < len(t.Surveys) && HasTail(t.Surveys[n])
		if isAtLeader || tr.isInSync(t.Partition(int(n))) {
			continue
		}
		for _, broker := range tr.missed(t.Partition(int(n))) {
			missed = append(missed, fmt.Sprint(broker))
		}
	}
	t.Whole.Draft.Notes.AddFor(blockMissedBrokers, slices.Compact(planrecord.Sorted(missed))...)
}
