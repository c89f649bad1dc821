package planning

import (
	"context"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/truncation"
	"tidemark/internal/storage/vault"
)

// Tails that `tidemark kafka truncate` has moved from Kafka's files to the vault.

// slowRebuildMs is the estimate from which a preview offers a truncation.
const slowRebuildMs = 3 * 60_000

var (
	noteTruncated = note.Outcome.Of("truncated").Says("A truncation has moved Kafka's unmirrored records to the vault in")
	noteTailBack  = warning("tail-back", "Kafka has unmirrored records again in these truncated topics, from a broker that was "+
		"missed, a late transaction marker or a client").Asks("Stop Kafka and truncate every broker again, or choose " +
		"--append or --rebuild.")
	noteMissedBrokers = warning("missed-brokers", "An unclean election would bring the unmirrored records back and drop the returned "+
		"records, until these brokers are truncated or in sync again")
	noteReopened = detail("reopened", "The return first aborts the transactions that a truncation has reopened, "+
		"as the failover has done here, in")
)

// truncated is what the vaults have of the planned topics' tails.
type truncated struct {
	tails   map[types.TopicPartition][]truncation.Saved // one copy of each entry
	brokers map[types.BrokerID]meta.TruncatedBroker
	// replicas is as from countReplicasAtKafka.
	replicas map[types.BrokerID]int
	// moved is as from movedStarts.
	moved map[types.TopicPartition]writeback.Survey
}

func (p *planner) findTruncated(ctx context.Context) error {
	if len(p.rec.Truncated) == 0 || p.early {
		return nil
	}
	var partitions []types.TopicPartition
	for _, name := range p.topics {
		for n := range p.surveys[name] {
			partitions = append(partitions, types.TopicPartition{Topic: name, Partition: int32(n)})
		}
	}
	copies, err := truncation.FindSaved(ctx, p.peers, p.rec.Name, partitions)
	if err != nil {
		return fmt.Errorf("search the vaults for truncated tails: %w", err)
	}
	p.truncated = truncated{
		tails: map[types.TopicPartition][]truncation.Saved{}, brokers: map[types.BrokerID]meta.TruncatedBroker{},
		replicas: p.countReplicasAtKafka(), moved: p.movedStarts(),
	}
	for _, b := range truncation.Brokers(p.image, p.rec) {
		p.truncated.brokers[b.Broker] = b
	}
	for tp, list := range copies {
		for _, tail := range list {
			listed := slices.ContainsFunc(p.truncated.tails[tp], func(o truncation.Saved) bool { return o.ID == tail.ID })
			if tail.Cause == vault.CauseSourceTail && !listed {
				p.truncated.tails[tp] = append(p.truncated.tails[tp], tail)
			}
		}
		slices.SortFunc(p.truncated.tails[tp], func(a, b truncation.Saved) int { return int(a.At - b.At) })
	}
	p.rebuildCompactedReplicas(partitions)
	return nil
}

// rebuildCompactedReplicas finds the partitions whose tail was truncated although one replica may have compacted it,
// because it was left alone for that or never examined. That replica drops the tail as a follower, and still lacks the
// values that the tail had replaced.
func (p *planner) rebuildCompactedReplicas(partitions []types.TopicPartition) {
	for _, tp := range partitions {
		if s := p.surveys[tp.Topic][tp.Partition]; s.Tail < s.KafkaEnd {
			continue
		}
		local, _ := p.image.TopicByName(tp.Topic)
		hadCompactedTail := len(p.truncated.tails[tp]) > 0 && p.env.Config.Topic(local.Record.Configs).Compact
		mayLackValues := hadCompactedTail && len(p.untruncatedReplicas(tp)) > 0
		left := meta.LeftReplica{Topic: tp.Topic, Partition: tp.Partition, Obstacle: status.ObstacleCompacted}
		for _, b := range p.truncated.brokers {
			mayLackValues = mayLackValues || slices.Contains(b.Left, left)
		}
		if mayLackValues {
			p.changes.needsRebuild(tp.Topic, "one of Kafka's replicas may have compacted it with unmirrored records that are now gone")
		}
	}
}

// untruncatedReplicas returns the brokers whose replica of a partition is not known to be truncated.
func (p *planner) untruncatedReplicas(tp types.TopicPartition) (brokers []types.BrokerID) {
	for _, replica := range p.access[tp.Topic].Placement[tp.Partition] {
		report := p.truncated.brokers[replica]
		sawAllDirectories := report.Replicas >= p.truncated.replicas[replica]
		if !sawAllDirectories || !report.HasTruncated(tp) {
			brokers = append(brokers, replica)
		}
	}
	return brokers
}

// placeTruncated gives a placed topic the entries that its replay needs.
func (p *planner) placeTruncated(t *meta.ReturnTopic, surveys []writeback.Survey) {
	for n, s := range surveys {
		tp := types.TopicPartition{Topic: t.Name, Partition: int32(n)}
		for _, tail := range p.truncated.tails[tp] {
			if !p.dropsTruncated(t, tp, &tail) {
				t.Partitions[n].Truncated = append(t.Partitions[n].Truncated, tail.ID)
				p.notes.AddFor(noteTruncated, t.Name)
			}
			if t.Mode != meta.ModeRebuild && s.Tail < s.KafkaEnd {
				p.notes.AddFor(noteTailBack, t.Name)
			}
		}
		if len(p.rec.Truncated) > 0 && p.mayHideTails(t.ID, tp.Partition) {
			p.notes.AddFor(blocker("nodes-down", "Only nodes that are down may have the records that were truncated at "+
				"Kafka. Start a majority of the replicas of"), t.Name)
		}
	}
	if len(p.truncated.brokers) > 0 && !t.Recreates() && p.wasMirrored(t.Name, t.ID) {
		p.warnOfMissedBrokers(t.Name)
	}
}

// warnOfMissedBrokers covers every partition, because only a missed broker may have had a tail.
func (p *planner) warnOfMissedBrokers(topic string) {
	missed := map[types.BrokerID]bool{}
	for partition := range p.access[topic].Placement {
		for _, broker := range p.untruncatedReplicas(types.TopicPartition{Topic: topic, Partition: partition}) {
			if !missed[broker] {
				missed[broker] = true
				p.notes.AddFor(noteMissedBrokers, fmt.Sprint(broker))
			}
		}
	}
}

// countReplicasAtKafka returns how many replicas of the mirrored partitions each broker has.
func (p *planner) countReplicasAtKafka() map[types.BrokerID]int {
	counts := map[types.BrokerID]int{}
	for _, name := range p.topics {
		local, _ := p.image.TopicByName(name)
		for n, replicas := range p.access[name].Placement {
			if int(n) >= len(p.surveys[name]) || !p.isMirroredPartition(local, int(n)) {
				continue
			}
			for _, replica := range replicas {
				counts[replica]++
			}
		}
	}
	return counts
}

// mayHideTails reports whether the replicas that are down can be the majority that has saved a tail.
func (p *planner) mayHideTails(topic types.TopicID, partition int32) bool {
	rec, _ := p.image.Partition(topic, partition)
	down := 0
	for _, replica := range rec.Replicas {
		if _, running := p.image.Broker(replica); !running {
			down++
		}
	}
	return down > len(rec.Replicas)/2
}

// dropsTruncated reports whether a deletion here has made a tail obsolete, as it would one that is still at Kafka.
func (p *planner) dropsTruncated(t *meta.ReturnTopic, tp types.TopicPartition, tail *truncation.Saved) bool {
	s, moved := p.truncated.moved[tp]
	_, deletesAtKafka := p.changes.starts[tp]
	isCovered := moved && (s.Start > tail.Truncated.Point || s.Start == tail.Truncated.Point && deletesAtKafka)
	if !isCovered || tail.MaxTimestamp >= tail.Truncated.FailedOverAt {
		return false
	}
	if !p.carries(meta.CarryChanges) {
		p.changes.leave("the deletion of records of " + t.Name)
		return false
	}
	p.notes.AddFor(noteTailDeleted, t.Name)
	return true
}

// addTruncated completes the facts of a topic, whose Writers are so far those of the tail at Kafka.
func (p *planner) addTruncated(f *writeback.TopicFacts, t *meta.ReturnTopic) {
	f.KeepsTail = f.Writers.Any()
	for n, plan := range t.Partitions {
		for _, tail := range p.truncated.tails[types.TopicPartition{Topic: t.Name, Partition: int32(n)}] {
			writers := tail.Writers()
			f.Writers.Add(writers)
			f.Truncated = true
			f.Transactional = f.Transactional || len(writers.Producers) > 0
			f.TailDeleted = f.TailDeleted || writers.Plain && !slices.Contains(plan.Truncated, tail.ID)
		}
	}
}

// abortsAsHere reports whether the marker of a hanging transaction takes an offset that holds no record here.
// That is so if a truncation has reopened the transaction, because the failover has aborted it.
func (p *planner) abortsAsHere(s writeback.Survey) bool {
	return len(p.rec.Truncated) > 0 && s.Tail == s.KafkaEnd && s.Blanks > 0
}

// offerTruncation compares a slow rebuild with the return that would follow a truncation.
func (p *planner) offerTruncation(link writeback.Link, parts []timed) {
	if p.duration.ms < slowRebuildMs || localstate.FeatureLevel(p.env) < meta.LevelFaithful {
		return
	}
	avoided := map[string]bool{}
	for _, t := range p.ret.Topics {
		surveys := p.surveys[t.Name]
		hasTail := slices.ContainsFunc(surveys, func(s writeback.Survey) bool { return s.Tail < s.KafkaEnd })
		hasOtherReason := p.changes.rebuilds[t.Name] != "" || hasCommittedHere(surveys) || p.earlier(t.Name) != nil
		avoided[t.Name] = t.Mode == meta.ModeRebuild && hasTail && !hasOtherReason && p.wasMirrored(t.Name, t.ID)
	}
	p.notes.Add(p.truncationOffer(link, parts, avoided)...)
}

// truncationOffer returns nothing unless continuing some topics would at least halve the time.
func (p *planner) truncationOffer(link writeback.Link, parts []timed, avoided map[string]bool) []note.Note {
	var tailBytes, rebuiltBytes int64
	shorter := slices.Clone(parts)
	for i, part := range parts {
		if s := p.surveys[part.Topic][part.Partition]; avoided[part.Topic] {
			newer := s.End - min(max(s.Shared(), s.Start), s.End)
			shorter[i].planned.Backlog *= float64(newer) / float64(max(1, s.End-s.Start))
			tailBytes += s.TailBytes
			rebuiltBytes += s.LogBytes
		}
	}
	rebuilding, _ := p.seconds(parts)
	continuing, _ := p.seconds(shorter)
	whole := time.Duration(p.duration.ms) * time.Millisecond
	faster := whole - time.Duration((rebuilding-continuing-link.Transfer(tailBytes))*float64(time.Second))
	if faster > whole/2 {
		return nil
	}
	return []note.Note{warning("truncate-instead", "The rebuild takes about %s, and the standby then copies %s again. "+
		"After a truncation of Kafka's files, the return would take about %s and delete no topic.",
		whole.Round(time.Second), phrase.Bytes(rebuiltBytes), faster.Round(time.Second)).
		Asks("If you can reach the brokers' disks, stop Kafka and run this on each broker.",
			fmt.Sprintf("tidemark kafka truncate %s --log-dirs DIR", p.rec.Name))}
}
