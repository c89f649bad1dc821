package opentxns

import (
	"context"
	"maps"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/txn/adopter"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// Chooser decides for the partitions of one promotion, or of its preview. It is safe for concurrent use.
type Chooser struct {
	policy    adoption.Policy
	instances adopter.Instances

	mu sync.Mutex
	// notKept names the producers whose transaction is aborted or truncated, although it may be a two-phase one.
	notKept map[types.TopicPartition][]string
	// committed names those whose kept transaction the promotion commits.
	committed map[types.TopicPartition][]string
}

// Chooser returns one with what this node knows now. With final, it waits for a switchover's last read of the source.
func (s *Service) Chooser(ctx context.Context, rec *meta.MirrorRecord, final bool) (*Chooser, error) {
	instances, err := s.d.Producers.Instances(ctx, rec.Name, final)
	return &Chooser{
		policy: s.d.Producers.Policy(rec), instances: instances,
		notKept: map[types.TopicPartition][]string{}, committed: map[types.TopicPartition][]string{},
	}, err
}

// treat decides about one open transaction, after some of its partition have been kept.
func (c *Chooser) treat(producer types.ProducerID, epoch int16, kept int) (id string, reason adoption.Reason) {
	id, in := c.instances(producer)
	reason = c.policy.Treat(adoption.Producer{TransactionalID: id, ProducerID: producer, Epoch: epoch}, in)
	if reason.Keeps() && kept >= adoption.KeptMax {
		reason = adoption.NotStored
	}
	return id, reason
}

// Kept returns the transactions to keep if a log is promoted at an offset. It may include
// producers that have none open there, which has no effect.
func (c *Chooser) Kept(tp types.TopicPartition, l *log.Log, at types.Offset) (map[types.ProducerID]string, error) {
	var kept map[types.ProducerID]string
	consider := func(producer types.ProducerID, epoch int16) {
		switch id, reason := c.treat(producer, epoch, len(kept)); {
		case reason.Keeps():
			if kept == nil {
				kept = map[types.ProducerID]string{}
			}
			kept[producer] = id
		case c.policy.MayLoseOutput(id, reason):
			c.mu.Lock()
			defer c.mu.Unlock()
			c.notKept[tp] = append(c.notKept[tp], producerName(id, producer))
		}
	}
	for _, t := range l.OpenTransactions() {
		if t.FirstOffset >= at {
			continue
		}
		state, _, _ := l.Producer(t.ProducerID)
		consider(t.ProducerID, state.Epoch)
	}
	// Truncation reopens the transactions whose markers it removes.
	seen := map[types.ProducerID]bool{}
	cursor := logread.Scan(l, at, l.View().LogEnd)
	for cursor.NextIntact() {
		if h := &cursor.Header; h.IsTransactional() && !seen[h.ProducerID] {
			seen[h.ProducerID] = true
			consider(h.ProducerID, c.dataEpoch(h))
		}
	}
	return kept, cursor.Err()
}

// Settle decides the kept transactions whose markers a promotion at an offset truncates. It removes the aborted ones from kept,
// and returns the committed ones. A producer that has reached a later checkpoint would never repeat such a commit.
func (c *Chooser) Settle(
	tp types.TopicPartition, l *log.Log, at types.Offset, kept map[types.ProducerID]string,
) (meta.MarkerEpochs, error) {
	committed, undecided := meta.MarkerEpochs{}, maps.Clone(kept)
	cursor := logread.Scan(l, at, l.View().LogEnd)
	for len(undecided) > 0 && cursor.NextIntact() {
		if cursor.SkippedTo > at { // the damage may have hidden an abort
			break
		}
		h := &cursor.Header
		id, isUndecided := undecided[h.ProducerID]
		continuesTransaction := !h.IsControl() && h.BaseSequence > 0
		if !isUndecided || continuesTransaction {
			continue
		}
		delete(undecided, h.ProducerID)
		switch marker, err := batch.ParseMarker(cursor.Raw); {
		case err != nil: // records begin a transaction of which nothing is left, or compaction has emptied the marker
		case marker.Kind == batch.Abort:
			delete(kept, h.ProducerID)
		case marker.Kind == batch.Commit:
			committed[h.ProducerID] = h.ProducerEpoch
			c.mu.Lock()
			c.committed[tp] = append(c.committed[tp], id)
			c.mu.Unlock()
		}
	}
	return committed, cursor.Err()
}

// dataEpoch is the epoch of the records of a batch's transaction. In transaction version 2, a marker has the next one.
func (c *Chooser) dataEpoch(h *batch.Header) int16 {
	_, in := c.instances(h.ProducerID)
	if h.IsControl() && in != nil && in.Commit != nil && in.Commit.Epoch == h.ProducerEpoch-1 {
		return in.Commit.Epoch
	}
	return h.ProducerEpoch
}
