package switchover

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/opentxns"
	"tidemark/internal/protocol/wire"
)

// Transactions at a switchover (docs/internals/adr/0028). The source's fence keeps data out and
// lets the markers in that end what is open in a log; a log in which nothing is open has its
// final end. What its producers have not ended is aborted by its coordinators, once
// all partitions are closed. So no copy is promoted in which a transaction is open, and
// each is committed in all of them or in none. The exception is a two-phase producer's (R37), which
// is waited for, or promoted open if the cut of the addresses has stranded it.

func openWords(tp types.TopicPartition, list []peer.OpenTxn) string {
	return fmt.Sprintf("%s has an open transaction of producer %d, starting at offset %d", tp, list[0].Producer, list[0].First)
}

// someOf names at most five.
func someOf(ids []string) string {
	if len(ids) > 5 {
		return strings.Join(ids[:5], ", ") + " and others"
	}
	return strings.Join(ids, ", ")
}

// endTransactions has the source's coordinators abort what is open and touches the closed
// partitions, and waits until everything that they have decided is carried out: also
// in the groups' offsets, which are copied afterwards.
func (s *sides) endTransactions(ctx context.Context) error {
	client, err := s.link.Source()
	if err != nil {
		return err
	}
	q := &asked{ClusterID: s.svc.env.Node.ClusterID(), StartID: s.start, Attempt: s.attempt}
	q.Spare = new(mirrorconfig.TransactionNames(s.link.Settings()))
	q.Spare.Abort = "(?:" + q.Spare.Abort + ")"
	for _, id := range s.repeatable {
		q.Spare.Abort += "|" + regexp.QuoteMeta(id)
	}
	for _, p := range s.list {
		q.add(p)
	}
	body, err := json.Marshal(q)
	if err != nil {
		return err
	}
	for {
		var a peer.Settled
		raw, err := client.Verb(ctx, s.list[0].leader, askSettle, body, peer.QueryTimeout)
		if err == nil {
			err = json.Unmarshal(raw, &a)
		}
		if s.reverses && s.isCut() && len(a.Spared) > 0 {
			return errors.New(reverseObstacle(slices.Sorted(maps.Values(a.Spared))))
		}
		s.strandSpared(a.Spared)
		waits := opentxns.Pending(&a, len(s.stranded))
		if err != nil {
			waits = fmt.Errorf("cannot query the source's transaction coordinators: %v", err)
		}
		s.aborted = append(s.aborted, a.Aborted...)
		if waits == nil {
			return nil
		}
		if !host.Sleep(ctx, switchLook) {
			return fmt.Errorf("transactions did not end within %s: %s", s.timeout, waits)
		}
		if err != nil {
			_ = s.find(ctx) // its leader may be another one by now; the next attempt tells
		}
	}
}

// findRepeatable returns the ids of the open transactions that the promotion is sure to abort. The source has
// spared them, so a producer that bypasses the cut could otherwise commit one there.
func (s *sides) findRepeatable(ctx context.Context) (ids []string, err error) {
	list, err := s.svc.deps.OpenTransactions.List(ctx, opentxns.Scope{Mirror: s.name})
	for _, t := range list.Transactions {
		if isRepeatable(t) {
			ids = append(ids, t.TransactionalID)
		}
	}
	return ids, err
}

func isRepeatable(t status.OpenTransaction) bool {
	reason := adoption.Reason(t.Reason)
	return reason == adoption.Repeatable || reason == adoption.CommitsOffsets
}

// checkTwoPhaseForReverse rejects a switchover that would strand a two-phase transaction at a source that is to become a
// mirror. endTransactions finds those that are not mirrored yet.
func (s *sides) checkTwoPhaseForReverse(ctx context.Context) error {
	if !s.tidemark || !s.willCut() {
		return nil
	}
	list, err := s.svc.deps.OpenTransactions.List(ctx, opentxns.Scope{Mirror: s.name})
	var ids []string
	for _, t := range list.Transactions {
		if t.State == status.TransactionKeep {
			ids = append(ids, t.TransactionalID)
		}
	}
	if len(ids) > 0 {
		return fmt.Errorf("mirror %s: nothing was changed: %w: %s", s.name, status.ErrState, reverseObstacle(ids))
	}
	return err
}

func reverseObstacle(ids []string) string {
	return fmt.Sprintf("the transactions of %s would stay open at the source, which cannot become a mirror until they end; "+
		"stop the Flink job with a savepoint, or leave out --reverse and fail back later, or list the ids of other producers in mirror.transaction.abort.ids", someOf(ids))
}

// strandSpared notes the transactions that the source has left open, if their producers can no longer reach it.
func (s *sides) strandSpared(spared map[types.ProducerID]string) {
	if !s.isCut() {
		return
	}
	s.stranded = map[types.ProducerID]bool{}
	for producer := range spared {
		s.stranded[producer] = true
	}
}

// openAsKnown says, for a dry run, what is open in the copies.
func (s *sides) openAsKnown(ctx context.Context) []note.Note {
	kind := note.Warning.Of("open-transactions")
	have := s.ends()
	producers := map[types.ProducerID]bool{}
	for _, p := range s.list {
		for _, t := range have[p.tp].open {
			producers[t.Producer] = true
		}
	}
	head := "The mirrored records have " + phrase.Count(len(producers), "open transaction") + ": "
	switch {
	case len(producers) == 0:
		return nil
	case s.tidemark && s.willCut():
		head += "any still open when the source is fenced are aborted, except those of two-phase producers such as Flink."
	case s.tidemark:
		head += "any still open when the source is fenced are aborted. The switchover waits for those of two-phase producers such as Flink."
	case s.willCut() && !s.hasACLFence():
		head += "any still open at the cut are aborted at Kafka, except those of two-phase producers such as Flink. " +
			"Without Describe and Write on their transactional ids, and Read on __transaction_state, " +
			"the switchover waits until they time out."
	default:
		return kind.For(head + "the switchover waits until these end or time out.")
	}
	return append(kind.For(head), s.svc.deps.OpenTransactions.Preview(ctx, opentxns.Scope{Mirror: s.name},
		opentxns.Switchover)...)
}

// abortedWords says which transactions were taken from their producers.
func (s *sides) abortedWords() []string {
	slices.Sort(s.aborted)
	if s.aborted = slices.Compact(s.aborted); len(s.aborted) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%d transactions that were open when the source was fenced were aborted there: %s.", len(s.aborted), someOf(s.aborted))}
}

// settleSource has the coordinators of this cluster, the source, end what touches
// the partitions. Only who holds their fence may ask.
func (svc *Service) settleSource(ctx context.Context, q *asked) ([]byte, error) {
	image := svc.env.Node.Image()
	var tps []types.TopicPartition
	for _, t := range q.Topics {
		topic, ok := image.Topic(t.ID)
		for _, n := range t.Partitions {
			rec, _ := image.Partition(t.ID, n)
			if !ok || !q.holdsFence(rec) {
				return nil, wire.Errorf(wire.ErrPolicyViolation, "%s-%d is not fenced for generation %s of cluster %s", t.Name, n, q.StartID, q.ClusterID)
			}
			tps = append(tps, types.TopicPartition{Topic: topic.Record.Name, Partition: n})
		}
	}
	// A broker that does not respond may coordinate nothing, and Silent has the partitions that nobody has reported on.
	all, _ := opentxns.Settle(ctx, image, svc.peers, peer.Request{Settle: tps, Spare: q.Spare})
	return json.Marshal(all)
}

// settleHere does so for the partitions of the state topic that this node coordinates.
func (svc *Service) settleHere(ctx context.Context, p peer.Request) ([]peer.Outcome, error) {
	var twoPhase func(id string, reused bool) bool
	if p.Spare != nil {
		policy, err := p.Spare.Compile()
		if err != nil {
			return nil, err
		}
		twoPhase = func(id string, reused bool) bool { return policy.ByUse(id, reused).Keeps() }
	}
	var list []peer.Outcome
	for _, w := range svc.env.Node.EndWithin(ctx, p.Settle, twoPhase) {
		o := peer.Outcome{TopicPartition: types.TopicPartition{Topic: transactions.StateTopic, Partition: w.Partition}, Settled: &peer.Settled{Spared: map[types.ProducerID]string{}}}
		for _, l := range w.Spared {
			o.Settled.Spared[l.ProducerID] = l.ID
		}
		for _, l := range w.Aborted {
			o.Settled.Aborted = append(o.Settled.Aborted, l.ID)
		}
		for _, l := range w.Left {
			o.Settled.Left = append(o.Settled.Left, l.ID+" ("+stateWords(l.State)+")")
		}
		list = append(list, o)
	}
	return list, nil
}

func stateWords(s transaction.State) string {
	if s == transaction.Ongoing {
		return "open, about to be aborted"
	}
	return s.String()
}
