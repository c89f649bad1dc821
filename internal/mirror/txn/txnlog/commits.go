package txnlog

import (
	"context"
	"maps"

	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// maxCompleting bounds the transactions that are known to wait for their markers.
const maxCompleting = 10_000

// decision has the times of a PrepareCommit or PrepareAbort record, by this node's clock and by its coordinator's.
type decision struct{ readAt, stampedAt types.Millis }

// leadership is one broker's term as the leader of a partition.
type leadership struct {
	broker types.BrokerID
	epoch  types.LeaderEpoch
}

// confirmLeader finds out which of a broker's partitions have a current high watermark. A new leader serves fetches
// before that is so, but rejects ListOffsets (KIP-207).
func (r *Reader) confirmLeader(ctx context.Context, broker types.BrokerID, partitions []source.Partition) error {
	var queries []source.OffsetQuery
	r.mu.Lock()
	for _, p := range partitions {
		if known, isKnown := r.confirmed[p.Partition]; !isKnown || known != (leadership{broker, p.LeaderEpoch}) {
			tp := types.TopicPartition{Topic: transactions.StateTopic, Partition: p.Partition}
			queries = append(queries, source.OffsetQuery{TopicPartition: tp, CurrentEpoch: p.LeaderEpoch, Timestamp: source.Latest})
		}
	}
	r.mu.Unlock()
	if len(queries) == 0 {
		return nil
	}
	ends, err := r.source.ListOffsets(ctx, broker, queries)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range queries {
		if end, isListed := ends[q.TopicPartition]; isListed && end.Code == source.CodeNone {
			r.confirmed[q.Partition] = leadership{broker, q.CurrentEpoch}
		}
	}
	return nil
}

// reachedEnd notes that a fetch, sent at a time, has left nothing unread in a partition.
func (r *Reader) reachedEnd(partition int32, broker types.BrokerID, epoch types.LeaderEpoch, sent types.Millis) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known, isKnown := r.confirmed[partition]; isKnown && known == (leadership{broker, epoch}) {
		r.commits.ReadToEnd(partition, sent, r.now())
	}
}

// miss notes that records of a partition may have been skipped. The caller holds mu.
func (r *Reader) miss(partition int32) {
	r.Topics.Unbroken = false
	r.commits.Miss(partition)
}

// noteDecision takes one record, whose value is nil if the id has expired. The caller holds mu.
func (r *Reader) noteDecision(partition int32, id string, value *transaction.Metadata) {
	decided, wasDecided := r.completing[id]
	delete(r.completing, id)
	if value == nil {
		return
	}
	if wasDecided && value.State == transaction.CompleteCommit {
		r.writes.add(value.UpdatedAt - decided.stampedAt)
	}
	now := r.now()
	r.commits.Apply(partition, value, now)
	isDecided := value.State == transaction.PrepareCommit || value.State == transaction.PrepareAbort
	if isDecided && len(r.completing) < maxCompleting {
		r.completing[id] = decision{readAt: now, stampedAt: value.UpdatedAt}
	}
}

// IsCompleting reports whether a transaction whose decision was read between two times still waits for its markers.
func (r *Reader) IsCompleting(from, to types.Millis) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for d := range maps.Values(r.completing) {
		if from <= d.readAt && d.readAt <= to {
			return true
		}
	}
	return false
}

// Commits is a mirror.CommitLookup.
func (r *Reader) Commits(producers []types.ProducerID) mirror.Commits {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.commits.Lookup(producers, func(producer types.ProducerID) (int32, bool) {
		id, in := r.ids.ofProducer(producer)
		if in == nil {
			return 0, false
		}
		return statelog.PartitionFor(id, r.commits.Partitions()), true
	})
}

// Outputs visits the partitions of each producer's commits that no commit had named before a time. For the time 0, that
// includes the newest transaction of every id, which outlasts a restart.
func (r *Reader) Outputs(since types.Millis, visit func(types.ProducerID, types.TopicPartition)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.commits.Outputs(since, visit)
	if since > 0 {
		return
	}
	for _, e := range r.ids.current(0) {
		if in := e.instance(); in.Commit != nil {
			for _, tp := range in.Commit.Partitions {
				visit(in.ProducerID, tp)
			}
		}
	}
}
