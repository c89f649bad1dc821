package tasks

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// save puts Kafka's tail in the vault, with every other record that the return deletes there
// and that the local log does not hold. wasCut is as from wasCutEarlier.
func (v *Visit) save(mode string, plan meta.ReturnPartition, local logcopy.Log, renumbered writeback.Producers, wasCut bool) error {
	b := v.Bounds
	if b.End != plan.End {
		return halts.MovedSincePlan(plan.End, b.End)
	}
	if b.Start > min(plan.Tail, v.failoverEnd()) {
		v.Result.ExpiredBelow = b.Start
	}
	if plan.Start == plan.End && plan.Start > 0 { // the tail is saved with the other deleted records
		return nil
	}
	if planrecord.Deletes(mode, plan) {
		local.End = v.Marks.HighWatermark
		older := v.KafkaLog(b.Start, plan.Tail)
		if !planrecord.Empties(mode, plan) {
			older = v.KafkaLog(max(b.Start, plan.Begin), plan.Tail)
		}
		if _, err := v.Keep(vault.CauseSourceOnly, older, func(w io.Writer) error {
			return logcopy.ExportMissing(foreignBatches{w, renumbered}, older, local, logcopy.Straddling{Tail: plan.Tail})
		}); err != nil {
			return err
		}
	}
	if err := v.saveTail(plan.Tail, b.End); err != nil {
		return err
	}
	if len(plan.Truncated) > 0 { // those entries have what Kafka lacks
		return nil
	}
	return v.markLostTails(wasCut)
}

// wasCutEarlier reports whether the guest of an aborted return has truncated a partition, so that other records may have
// the offsets of its tail.
func wasCutEarlier(ret *meta.Return, topic *meta.ReturnTopic, partition int32) bool {
	return slices.ContainsFunc(ret.Earlier, func(t meta.ReturnTopic) bool {
		return t.KafkaID == topic.KafkaID && int(partition) < len(t.Partitions) && t.Partitions[partition].ProvedIn > 0
	})
}

// markLostTails marks the tails of this failover that were saved earlier, and that Kafka no longer has whole, usually
// because of its retention. The ledger then has them like those that the return removes.
func (v *Visit) markLostTails(wasCut bool) error {
	promotedAt := localstate.PromotedAt(v.Env.Node.Image(), v.ID)
	for _, e := range v.Env.VaultWriter.EntriesOf(v.TopicPartition) {
		at := e.AtKafka
		isOfFailover := e.Cause == vault.CauseSourceTail && at != nil && promotedAt != 0 && at.PromotedAt == promotedAt
		if !isOfFailover || at.Lost || at.TopicID != v.View.Topics[v.Topic].ID {
			continue
		}
		isReplaced := wasCut && !slices.Contains(v.Result.Entries, e.ID)
		if v.Bounds.Start <= e.From && e.To <= v.Bounds.End && !isReplaced {
			continue
		}
		lost := *at
		lost.Lost = true
		if err := v.Env.VaultWriter.NoteAtKafka(e.ID, lost); err != nil {
			return err
		}
	}
	return nil
}

// Unmirrored says where the tail of a deleted topic's partition begins.
type Unmirrored struct {
	meta.FailoverPoint
	// FollowsCopy is set if an aborted return has created Kafka's topic, which therefore has no failover point.
	FollowsCopy bool `json:",omitempty"`
	// PromotedAt is the time of the topic's failover, or else of the return.
	PromotedAt types.Millis
}

// saveUnmirrored saves a deleted topic's tail up to an offset. That begins below the failover point if Kafka has lost
// mirrored records. If it has lost their whole leader epoch, nothing shows where, so all of its log counts.
func (v *Visit) saveUnmirrored(to types.Offset) error {
	from := v.Unmirrored.End
	if from > 0 && v.Bounds != nil {
		end, err := v.epochEnd(v.Unmirrored.Epoch)
		if err != nil {
			return err
		}
		from = min(from, end.End)
		if end.Epoch != v.Unmirrored.Epoch {
			from = 0
		}
	}
	if v.Unmirrored.FollowsCopy && v.Bounds != nil && v.Bounds.Start < to {
		var err error
		from, err = endOfFirstCopy(v.KafkaLog(v.Bounds.Start, to))
		if err != nil {
			return err
		}
	}
	return v.saveTailOf(v.Unmirrored.PromotedAt, from, to)
}

// endOfFirstCopy returns the offset up to which one return's own producers have written a log. Those of a guest's copy or of a
// second return cannot be told from a client's, so their records count as unmirrored.
func endOfFirstCopy(kafka logcopy.Log) (end types.Offset, err error) {
	var own writeback.Producers
	err = logcopy.EachBatch(kafka, kafka.Start, func(h *batch.Header, _ []byte) error {
		own = cmp.Or(own, writeback.RangeOf(h.ProducerID))
		if !writeback.IsStandIn(h.ProducerID) || !own.Owns(h.ProducerID) {
			return errEnough
		}
		end = h.NextOffset()
		return nil
	})
	if errors.Is(err, errEnough) {
		err = nil
	}
	return end, err
}

// saveTailAlone serves a SaveTail task.
func (v *Visit) saveTailAlone() error {
	if v.Unmirrored != nil && len(v.Ranges) == 1 {
		return v.saveUnmirrored(v.Ranges[0].To)
	}
	v.isEarly = !v.ID.IsZero() // a return names no local topic when it saves what it deletes
	if v.Follower != nil && len(v.Ranges) == 1 {
		return v.saveTail(v.Ranges[0].From, v.Ranges[0].To)
	}
	return v.survey(true)
}

// saveTail is saveTailOf for the local topic's last failover.
func (v *Visit) saveTail(from, to types.Offset) error {
	return v.saveTailOf(localstate.PromotedAt(v.Env.Node.Image(), v.ID), from, to)
}

// Keep makes a vault entry of what fill writes from a log. The id is empty if that is nothing.
func (v *Visit) Keep(cause log.Cause, from logcopy.Log, fill func(io.Writer) error) (string, error) {
	if from.Start >= from.End {
		return "", nil
	}
	at := v.Env.Node.Now()
	if v.Newer != nil {
		at = cmp.Or(v.Newer.DeletedAt, at)
	}
	id, err := v.Env.VaultWriter.Import(log.Removal{TopicPartition: v.TopicPartition, TopicID: v.ID, Cause: cause,
		Note: "Kafka cluster " + v.View.ClusterID,
		From: from.Start, To: from.End, HighWatermark: from.End, LeaderHighWatermark: types.NoOffset, At: at,
	}, fill)
	if id != "" {
		v.Result.Entries = append(v.Result.Entries, id)
	}
	if errors.Is(err, vault.ErrOffline) {
		err = fmt.Errorf("the vault disk of node %d has failed; repair it and restart that node, or stop the node if most "+
			"replicas are on others: %w", v.Env.Node.NodeID(), err)
	}
	return id, err
}
