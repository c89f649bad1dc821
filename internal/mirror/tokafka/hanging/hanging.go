// Package hanging finds and aborts transactions that are open in Kafka's partitions although no
// coordinator will end them. A crash can leave them behind, and they block read_committed
// consumers, or a group's offsets, without a time limit.
package hanging

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

const (
	stateTopic = "__transaction_state"
	// electionPause precedes a second look at a producer that no coordinator lists. A broker announces
	// that it leads a partition of the state topic before it loads it, and lists nothing meanwhile.
	electionPause = 3 * time.Second
	// abortsPerProof bounds the markers that follow one proof, and with them the time in which it can become outdated.
	abortsPerProof = 64
)

// Kafka is the part of source.Writer that the package uses.
type Kafka interface {
	Metadata(ctx context.Context, topics []string) (*source.Metadata, error)
	PartitionTransactions(ctx context.Context, leader types.BrokerID, partitions []types.TopicPartition) ([]source.PartitionTransaction, error)
	Transactors(ctx context.Context, coordinator types.BrokerID, producers []types.ProducerID) ([]source.Transactor, error)
	HasAuthorizer(ctx context.Context, broker types.BrokerID) (bool, error)
	AppendMarkers(ctx context.Context, leader types.BrokerID, tp types.TopicPartition, markers []batch.Marker) error
}

// Verdict says whether an open transaction will end by itself.
type Verdict int

const (
	// Unproven means that no coordinator lists its producer, but that ACLs or an outage may hide it.
	Unproven Verdict = iota
	// Alive means that its producer has a transaction in progress at a coordinator.
	Alive
	// Hanging means that its producer has none.
	Hanging
)

// Transaction is open in one partition.
type Transaction struct {
	source.PartitionTransaction
	Verdict Verdict
	// Name is the transactional id and State its state at the coordinator, if one lists it.
	Name, State string
	leader      types.BrokerID
}

// Identity returns what a plan stores of the transaction.
func (t Transaction) Identity() meta.HangingTransaction {
	return meta.HangingTransaction{Topic: t.Topic, Partition: t.Partition, Producer: t.Producer, Epoch: t.Epoch, FirstOffset: t.FirstOffset}
}

// ErrNotHanging means that a transaction is still open, but no longer proven to hang.
var ErrNotHanging = errors.New("its coordinator may still end it, so it is not aborted")

// Find lists the open transactions of topics in order, and skips topics that Kafka does not have.
// It needs Read on the topics, and Describe on a transactional id to give a verdict for it.
func Find(ctx context.Context, k Kafka, topics []string) ([]Transaction, error) {
	all := func(types.TopicPartition) bool { return true }
	first, err := find(ctx, k, topics, all)
	if err != nil || !slices.ContainsFunc(first, func(t Transaction) bool { return t.Verdict == Hanging && t.Name == "" }) {
		return first, err
	}
	if err := clock.Sleep(ctx, electionPause); err != nil {
		return nil, err
	}
	return find(ctx, k, topics, all)
}

// find reads the partitions before and after the coordinators. A transaction that is open both
// times was open when its coordinator responded, and did not just begin or end.
func find(ctx context.Context, k Kafka, topics []string, selected func(types.TopicPartition) bool) ([]Transaction, error) {
	before, err := openIn(ctx, k, topics, selected)
	if err != nil || len(before) == 0 {
		return nil, err
	}
	var producers []types.ProducerID
	for _, t := range before {
		producers = append(producers, t.Producer)
	}
	known, complete, err := askCoordinators(ctx, k, producers)
	if err != nil {
		return nil, err
	}
	after, err := openIn(ctx, k, topics, selected)
	for i := range after {
		t := &after[i]
		at, listed := known[t.Producer]
		t.Name, t.State = at.Name, at.State
		unchanged := slices.ContainsFunc(before, func(b Transaction) bool { return b.PartitionTransaction == t.PartitionTransaction })
		switch {
		case !unchanged, listed && !isIdle(at.State):
			t.Verdict = Alive
		case listed, complete:
			t.Verdict = Hanging
		}
	}
	return after, err
}

// isIdle reports a state in which a coordinator has no marker left to write. An unknown state is not idle.
func isIdle(state string) bool {
	return state == "Empty" || state == "CompleteCommit" || state == "CompleteAbort"
}

func openIn(ctx context.Context, k Kafka, topics []string, selected func(types.TopicPartition) bool) (all []Transaction, err error) {
	if len(topics) == 0 {
		return nil, nil
	}
	md, err := k.Metadata(ctx, topics)
	if err != nil {
		return nil, err
	}
	byLeader := map[types.BrokerID][]types.TopicPartition{}
	for _, t := range md.Topics {
		if t.Code != source.CodeNone && t.Code != source.CodeUnknownTopicOrPartition {
			return nil, source.Rejection("Kafka's topic "+t.Name, t.Code, nil)
		}
		for _, p := range t.Partitions {
			if tp := (types.TopicPartition{Topic: t.Name, Partition: p.Partition}); selected(tp) {
				byLeader[p.Leader] = append(byLeader[p.Leader], tp)
			}
		}
	}
	if leaderless := byLeader[types.NoBroker]; len(leaderless) > 0 {
		return nil, fmt.Errorf("%s has no leader at Kafka", leaderless[0])
	}
	for leader, partitions := range byLeader {
		open, err := k.PartitionTransactions(ctx, leader, partitions)
		if err != nil {
			return nil, err
		}
		for _, t := range open {
			all = append(all, Transaction{PartitionTransaction: t, leader: leader})
		}
	}
	slices.SortFunc(all, func(a, b Transaction) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.FirstOffset, b.FirstOffset))
	})
	return all, nil
}

// askCoordinators returns the producers' transactional ids. complete reports that a producer
// which is missing has none: no ACL hides one, and every coordinator was in place throughout.
func askCoordinators(ctx context.Context, k Kafka, producers []types.ProducerID) (known map[types.ProducerID]source.Transactor, complete bool, err error) {
	before, err := k.Metadata(ctx, []string{stateTopic})
	if err != nil {
		return nil, false, err
	}
	known, complete = map[types.ProducerID]source.Transactor{}, true
	for _, b := range before.Brokers {
		filters, err := k.HasAuthorizer(ctx, b.ID)
		if err != nil {
			return nil, false, err
		}
		list, err := k.Transactors(ctx, b.ID, producers)
		if err != nil {
			return nil, false, err
		}
		complete = complete && !filters
		for _, t := range list {
			if other, twice := known[t.ID]; !twice || isIdle(other.State) { // a former coordinator may still list it
				known[t.ID] = t
			}
		}
	}
	after, err := k.Metadata(ctx, []string{stateTopic})
	if err != nil {
		return nil, false, err
	}
	return known, complete && sameCoordinators(before, after), nil
}

func sameCoordinators(before, after *source.Metadata) bool {
	return len(before.Topics) == 1 && slices.EqualFunc(before.Topics, after.Topics, func(a, b source.Topic) bool {
		described := a.Code == source.CodeNone || a.Code == source.CodeUnknownTopicOrPartition
		return described && a.Code == b.Code && slices.EqualFunc(a.Partitions, b.Partitions, func(p, q source.Partition) bool {
			return p.Leader != types.NoBroker && p.Leader == q.Leader && p.LeaderEpoch == q.LeaderEpoch
		})
	})
}

// Abort writes one abort marker for each of the transactions that is still open, right after it
// has proven again that it hangs. It is safe to repeat, and needs ClusterAction on the cluster.
// For those in copied, which a guest has brought to Kafka, it is enough that no coordinator lists them.
func Abort(ctx context.Context, k Kafka, confirmed, copied []meta.HangingTransaction) error {
	for some := range slices.Chunk(confirmed, abortsPerProof) {
		markers, err := prove(ctx, k, some, copied)
		if err != nil {
			return err
		}
		var writing errgroup.Group
		for to, list := range markers {
			writing.Go(func() error {
				if err := k.AppendMarkers(ctx, to.leader, to.TopicPartition, list); err != nil {
					return fmt.Errorf("cannot abort a transaction in %s: %w", to.TopicPartition, err)
				}
				return nil
			})
		}
		if err := writing.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// destination is a partition with its leader.
type destination struct {
	types.TopicPartition
	leader types.BrokerID
}

// prove returns the markers for those of some transactions that are still open, and fails unless all of those hang.
func prove(ctx context.Context, k Kafka, wanted, copied []meta.HangingTransaction) (map[destination][]batch.Marker, error) {
	var topics []string
	selected := map[types.TopicPartition]bool{}
	for _, want := range wanted {
		topics = append(topics, want.Topic)
		selected[types.TopicPartition{Topic: want.Topic, Partition: want.Partition}] = true
	}
	slices.Sort(topics)
	open, err := find(ctx, k, slices.Compact(topics), func(tp types.TopicPartition) bool { return selected[tp] })
	if err != nil {
		return nil, fmt.Errorf("cannot check the transactions that are to be aborted: %w", err)
	}
	markers := map[destination][]batch.Marker{}
	for _, want := range wanted {
		tp := types.TopicPartition{Topic: want.Topic, Partition: want.Partition}
		at := slices.IndexFunc(open, func(t Transaction) bool {
			return t.TopicPartition == tp && t.Producer == want.Producer && t.FirstOffset == want.FirstOffset
		})
		if at < 0 {
			continue
		}
		t := open[at]
		hangs := t.Verdict == Hanging || t.Verdict == Unproven && slices.Contains(copied, want)
		if !hangs || t.Epoch != want.Epoch {
			return nil, fmt.Errorf("cannot abort the transaction at offset %d of %s: %w", want.FirstOffset, tp, ErrNotHanging)
		}
		to := destination{tp, t.leader}
		markers[to] = append(markers[to], batch.Marker{
			Kind: batch.Abort, ProducerID: t.Producer, ProducerEpoch: t.Epoch,
			CoordinatorEpoch: max(t.CoordinatorEpoch, 0), // a higher one would fence the producer's real coordinator
		})
	}
	return markers, nil
}

// AbortCommand returns the command with which an administrator aborts a transaction.
func AbortCommand(kafka *source.Config, t meta.HangingTransaction) string {
	command := "kafka-transactions.sh --bootstrap-server " + source.ShellWord(strings.Join(kafka.Bootstrap, ","))
	if kafka.IsSecured() {
		command += " --command-config admin.properties"
	}
	return fmt.Sprintf("%s abort --topic=%s --partition %d --start-offset %d", command, source.ShellWord(t.Topic), t.Partition, t.FirstOffset)
}
