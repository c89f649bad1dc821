package failover

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// A failover is consistent by default if its topics have transactions. The evidence is the producer state
// of the in-sync replicas and the nodes' transaction histories. Both are stored, so neither a restart nor
// an election changes the result.

// txnEvidence is what one node knows about the transactions of some mirrored topics.
type txnEvidence struct {
	// Found is set if a replica has a transactional producer, or a group commits its offsets in transactions.
	Found bool `json:"found,omitempty"`
	// Read lists, by topic, the partitions whose in-sync replica here has no transactional producer.
	Read map[string][]int32 `json:"read,omitempty"`
}

var opTxnEvidence = peer.Operation[[]string, txnEvidence]{Name: "transaction-evidence", Timeout: peer.StatusTimeout}

// isConsistentByDefault reports whether a failover of the topics, or of all, uses a consistent point.
// One that has begun is finished, or repeated, as it began.
func (svc *Service) isConsistentByDefault(ctx context.Context, name string, topics []string) bool {
	e, exists := svc.env.Node.Image().Mirror(name)
	if !exists {
		return false
	}
	hasPoint := svc.env.PresentCut(name) != nil
	if len(svc.env.UnpromotedOf(name, topics)) == 0 {
		isRepeated := len(topics) > 0 || e.Record.Want == meta.WantStopped
		return hasPoint && isRepeated && svc.rejectLate(name, topics) == nil
	}
	if e.Record.Want == meta.WantStopped {
		return hasPoint
	}
	if begun, err := svc.underWay(name, topics); begun != nil || err != nil {
		return true
	}
	return svc.mayHaveTransactions(ctx, name, topics)
}

// mayHaveTransactions counts a partition that no node can read as transactional, unless the source's
// coordinators have shown that its topic is not.
func (svc *Service) mayHaveTransactions(ctx context.Context, name string, topics []string) bool {
	own := svc.txnEvidenceHere(ctx, name, topics)
	if own.Found {
		return true
	}
	unread := withoutRead(svc.env.UnpromotedOf(name, topics), own)
	others, _ := opTxnEvidence.Ask(ctx, svc.peers, svc.otherBrokers(), name, topics) // a silent node leaves partitions unread
	for _, evidence := range others {
		if evidence.Found {
			return true
		}
		unread = withoutRead(unread, evidence)
	}
	promoter := svc.promoterOf(name)
	return promoter == nil || promoter.history.MayBeTransactional(unread)
}

func withoutRead(list []types.TopicPartition, evidence txnEvidence) []types.TopicPartition {
	return slices.DeleteFunc(list, func(tp types.TopicPartition) bool {
		_, isRead := slices.BinarySearch(evidence.Read[tp.Topic], tp.Partition)
		return isRead
	})
}

func (svc *Service) otherBrokers() (others []types.BrokerID) {
	for b := range svc.env.Node.Image().Brokers() {
		if b.ID != svc.env.Node.NodeID() {
			others = append(others, b.ID)
		}
	}
	return others
}

func (svc *Service) txnEvidenceHere(ctx context.Context, name string, topics []string) txnEvidence {
	promoter := host.AwaitRun(ctx, svc.promoterOf, name)
	if promoter != nil && len(status.GroupsOn(promoter.history.TransactionalGroups(), topics)) > 0 {
		return txnEvidence{Found: true}
	}
	image, selection := svc.env.Node.Image(), peer.Request{Mirror: name, Topics: topics}
	read := map[string][]int32{}
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record == nil || !selection.IsOf(t, p) {
				continue
			}
			producers, isOpen := svc.producersHere(p.ID)
			if slices.ContainsFunc(producers, isTransactional) {
				return txnEvidence{Found: true}
			}
			if isOpen && slices.Contains(p.Record.ISRIDs(), svc.env.Node.NodeID()) {
				read[t.Record.Name] = append(read[t.Record.Name], p.ID.Number)
			}
		}
		slices.Sort(read[t.Record.Name])
	}
	return txnEvidence{Read: read}
}

func (svc *Service) producersHere(id meta.PartitionID) (producers []txn.Producer, isOpen bool) {
	replica, isHeld := svc.env.Node.Partition(id.Topic, id.Number)
	if !isHeld {
		return nil, false
	}
	l := replica.Log()
	if l == nil {
		return nil, false
	}
	return l.Producers(), true
}

func isTransactional(p txn.Producer) bool { return p.CoordinatorEpoch >= 0 || p.TxnFirstOffset >= 0 }

// noPoint marks an error that leaves a failover without a consistent point.
type noPoint struct{ error }

func (e noPoint) Unwrap() error { return e.error }

// withPlainCommand adds the command that fails over without a consistent point to a noPoint error.
func withPlainCommand(err error, name string, topics []string) error {
	if !errors.As(err, new(noPoint)) {
		return err
	}
	words := []string{"tidemark mirror failover", source.ShellWord(name), "--no-consistent"}
	for _, topic := range topics {
		words = append(words, "--topic="+source.ShellWord(topic))
	}
	advice := "To accept partly committed transactions"
	if refusal, ok := errors.AsType[*core.Refusal](err); ok && refusal.Reason == core.UnknownTransactions {
		advice = "First fail over all topics except those named, with --topic, so that their transactions stay whole. " +
			"To accept partly committed transactions in the rest"
	}
	return fmt.Errorf("%w. This request has failed nothing over. %s, run `%s`", err, advice, strings.Join(words, " "))
}
