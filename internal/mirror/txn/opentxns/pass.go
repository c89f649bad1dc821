package opentxns

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/protocol/wire"
)

// Every leader of a partition passes its kept transactions to their coordinators, which then
// apply the timeout and fencing. Passing one again changes nothing.

const (
	opKeep = "keep-transaction"

	passAtOnce = 16
	retryMin   = 50 * time.Millisecond
	retryMax   = 2 * time.Second
	// warnEvery is the number of failed attempts between two log lines.
	warnEvery = 30
	// evidenceWaitMs is how long after its promotion a leader waits for the other partitions. Without a
	// bound, one offline partition would keep every transaction from timing out.
	evidenceWaitMs types.Millis = 10_000
)

var errNotServing = errors.New("a partition has failed over but is not being served yet")

// HasKept reports whether a partition's promotion kept transactions.
func HasKept(rec *meta.PartitionRecord) bool {
	return rec.LastPromotion() != nil && len(rec.KeptTransactions) > 0
}

// Wake passes on the kept transactions of the partitions that this node leads. It does not block.
func (s *Service) Wake() { s.passing.Ask(s.d.Start, s.passAll) }

func (s *Service) passAll() {
	reported := map[adoption.Producer]string{}
	for n, wait := 1, retryMin; ; n, wait = n+1, min(2*wait, retryMax) {
		open, err := s.keptHere()
		errs := make([]error, len(open))
		for _, t := range open {
			t.reported = reported[t.Producer]
		}
		ended := clock.Each(s.d.Ctx, len(open), passAtOnce, func(i int) { errs[i] = s.pass(s.d.Ctx, open[i]) })
		if err = cmp.Or(err, cmp.Or(errs...)); err == nil || ended != nil {
			return
		}
		for _, t := range open {
			reported[t.Producer] = t.reported
		}
		if n%warnEvery == 0 {
			s.d.Logger.Warn("cannot pass a promotion's open transactions to their coordinators yet", "err", err)
		}
		if !host.Sleep(s.d.Ctx, wait) {
			return
		}
	}
}

// kept is one transaction, and the partitions led here in which it is open.
type kept struct {
	adoption.Producer
	made       *meta.PromotionRecord
	partitions []host.LedPartition
	// reported is the message of its last event, which a retry does not repeat.
	reported string
}

// keptHere fails if a partition cannot be examined yet, and returns the others' transactions.
func (s *Service) keptHere() (list []*kept, err error) {
	image, byProducer := s.d.Node.Image(), map[adoption.Producer]*kept{}
	for _, l := range s.d.LedHere(image, func(_ *meta.Topic, p *meta.Partition) bool { return HasKept(p.Record) }) {
		rec, _ := image.Partition(l.ID.Topic, l.ID.Number)
		lg, made := l.Partition.Log(), rec.LastPromotion()
		if !isServed(l, rec) || lg == nil {
			err = errNotServing
			continue
		}
		for _, t := range lg.OpenTransactions() {
			if t.FirstOffset >= made.LogEnd || rec.KeptTransactions[t.ProducerID] == "" {
				continue
			}
			state, _, _ := lg.Producer(t.ProducerID)
			p := adoption.Producer{TransactionalID: rec.KeptTransactions[t.ProducerID], ProducerID: t.ProducerID, Epoch: state.Epoch}
			if byProducer[p] == nil {
				byProducer[p] = &kept{Producer: p, made: made}
				list = append(list, byProducer[p])
			}
			byProducer[p].partitions = append(byProducer[p].partitions, l)
		}
	}
	return list, err
}

// isServed reports whether the partition has been truncated to its promotion, and has aborted the other transactions.
func isServed(l host.LedPartition, rec *meta.PartitionRecord) bool {
	epoch, err := l.Partition.LeaderEpoch()
	return err == nil && epoch >= rec.LeaderEpoch
}

// pass gives a transaction to its coordinator, which commits it at once if the source had. The leader ends what
// the coordinator declines, and commits a part that is due while the rest is not.
func (s *Service) pass(ctx context.Context, t *kept) error {
	claim, parts, err := s.examine(ctx, t)
	if err != nil {
		return err
	}
	if parts.MaySplit() {
		s.reportSplit(t, parts)
	}
	var due, undecided []host.LedPartition
	var names []types.TopicPartition
	for _, l := range t.partitions {
		if slices.Contains(parts.Due, l.Name) {
			due = append(due, l)
		} else {
			undecided, names = append(undecided, l), append(names, l.Name)
		}
	}
	if len(undecided) > 0 || !claim.Decided {
		claim.Open, claim.Decided = transaction.SortedPartitions(names), false
	}
	declined := false
	if len(claim.Open) > 0 {
		declined, err = s.offer(ctx, t, claim)
		if err != nil {
			return err
		}
	}
	if claim.Decided && !declined {
		return nil
	}
	if err := s.end(ctx, t, due, transaction.PrepareCommit); err != nil || !declined {
		return err
	}
	return s.end(ctx, t, undecided, transaction.PrepareAbort)
}

// examine asks all leaders about a transaction, because any of them can have its commit marker.
func (s *Service) examine(ctx context.Context, t *kept) (transaction.Claim, adoption.Parts, error) {
	p := t.Producer
	p.Ending, p.Bumps = true, true // a marker in the next epoch does not show a newer instance
	evidence, err := s.d.Producers.Evidence(ctx, p)
	if err != nil && !errors.Is(err, transactions.ErrNotPromoted) {
		return transaction.Claim{}, adoption.Parts{}, err
	}
	if evidence == nil { // the mirror has been deleted, or has begun a new generation
		unknown := adoption.Parts{Pending: true} // no other partition can say whether it has committed
		for _, l := range t.partitions {
			unknown.Undecided = append(unknown.Undecided, l.Name)
		}
		return transaction.Claim{Generation: t.made.StartID}, unknown, nil
	}
	parts := adoption.PartsOf(p, evidence)
	if parts.Pending && s.d.Node.Now()-t.made.At < evidenceWaitMs {
		err = errNotServing
	}
	return adoption.Decide(p, evidence), parts, err
}

// end writes the markers of a decision where the transaction is still open.
func (s *Service) end(ctx context.Context, t *kept, partitions []host.LedPartition, decision transaction.State) error {
	m := transaction.Metadata{ProducerID: t.ProducerID, Epoch: t.Epoch, State: decision, Origin: transaction.Origin{Generation: t.made.StartID}}
	for _, l := range partitions {
		if lg := l.Partition.Log(); lg != nil && lg.InTransaction(t.ProducerID, t.Epoch) {
			m.Partitions = append(m.Partitions, l.Name)
		}
	}
	if len(m.Partitions) > 0 {
		s.d.Producers.Ended(t.TransactionalID, &m)
	}
	marker := transactions.Marker{ProducerID: t.ProducerID, Epoch: t.Epoch, Commit: decision == transaction.PrepareCommit}
	for _, tp := range m.Partitions {
		if code := s.d.Coordinator.WriteMarker(ctx, marker, tp); code != wire.None {
			return fmt.Errorf("%s: %w", tp, code)
		}
	}
	return nil
}

// offer passes the claim's partitions to the coordinator. If that declines, it will write no marker there.
func (s *Service) offer(ctx context.Context, t *kept, claim transaction.Claim) (declined bool, err error) {
	at, err := s.d.Coordinator.FindCoordinator(ctx, t.TransactionalID)
	if err != nil {
		return false, err
	}
	ev := transaction.Keep{ID: t.TransactionalID, ProducerID: t.ProducerID, Epoch: t.Epoch, Claim: claim}
	outcomes, err := s.d.Peers.Ask(ctx, []types.BrokerID{at}, opKeep, peer.Request{Keep: &ev}, peer.QueryTimeout)
	if err != nil {
		return false, err
	}
	code := errcode.CoordinatorNotAvailable
	if len(outcomes) > 0 {
		code = outcomes[0].Code
	}
	if code != errcode.None && code != errcode.ProducerFenced {
		return false, fmt.Errorf("transactional id %q: %w", t.TransactionalID, code)
	}
	return code == errcode.ProducerFenced, nil
}

func (s *Service) keepHere(ctx context.Context, req peer.Request) ([]peer.Outcome, error) {
	if req.Keep == nil {
		return nil, errors.New("the request names no transaction")
	}
	return []peer.Outcome{{Code: s.d.Coordinator.Keep(ctx, *req.Keep)}}, nil
}
