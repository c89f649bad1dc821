package opentxns

import (
	"context"
	"maps"
	"slices"
	"sync"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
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

// Completions returns the markers for the open parts of the kept transactions that the source has committed, if a point
// truncates their commit marker together with all their records in its partition. Nothing else would show that commit.
func (c *Chooser) Completions(facts []core.TxnFacts, cuts []types.Offset) (list []core.Completion) {
	type transaction struct {
		producer types.ProducerID
		epoch    int16
	}
	markerEpochs := map[transaction]int16{}
	for i := range facts {
		for _, e := range facts[i].Ends {
			if e.Commit && e.First >= cuts[i] {
				markerEpochs[transaction{e.Producer, e.DataEpoch}] = e.Epoch
			}
		}
	}
	for i := range facts {
		for _, o := range facts[i].Open {
			epoch, isTruncated := markerEpochs[transaction{o.Producer, o.Epoch}]
			if !isTruncated || o.First >= cuts[i] {
				continue
			}
			_, reason := c.treat(o.Producer, o.Epoch, 0)
			if reason.Keeps() && (epoch > o.Epoch || c.isFirstOfEpoch(&facts[i], o)) {
				list = append(list, core.Completion{TopicPartition: facts[i].TopicPartition, Producer: o.Producer, Epoch: epoch})
			}
		}
	}
	return list
}

// isFirstOfEpoch reports whether an open part belongs to the first transaction of its epoch. Before transaction version 2,
// a marker does not show which of an epoch's transactions it ends.
func (c *Chooser) isFirstOfEpoch(f *core.TxnFacts, o core.TxnOpen) bool {
	_, in := c.instances(o.Producer)
	if in == nil || in.Epoch != o.Epoch || in.Reused || in.Aborted || !slices.Contains(in.Ongoing, f.TopicPartition) {
		return false
	}
	older, hasOlder := f.Older[o.Producer]
	isOfEpoch := func(e core.TxnEnd) bool { return e.Producer == o.Producer && e.Epoch >= o.Epoch }
	return (!hasOlder || older < o.Epoch) && !slices.ContainsFunc(f.Ends, isOfEpoch)
}

// dataEpoch is the epoch of the records of a batch's transaction. In transaction version 2, a marker has the next one.
func (c *Chooser) dataEpoch(h *batch.Header) int16 {
	_, in := c.instances(h.ProducerID)
	if h.IsControl() && in != nil && in.Commit != nil && in.Commit.Epoch == h.ProducerEpoch-1 {
		return in.Commit.Epoch
	}
	return h.ProducerEpoch
}
