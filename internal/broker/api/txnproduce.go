package api

import (
	"context"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/transaction"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

// The first Produce versions of clients that know TRANSACTION_ABORTABLE, and of those
// that leave it to the broker to add partitions to their transactions (KIP-890).
const (
	produceKnowsAbortable = 11
	produceAddsPartitions = 12
)

// A producer's next transaction may begin while the markers of its last one are on
// their way: a broker asks again for so long before the producer has to.
const (
	enlistBackoff  = 10 * time.Millisecond
	enlistPatience = time.Second
)

// whileConcurrent asks until the answer is another one than CONCURRENT_TRANSACTIONS, or patience ends.
func (c *Call) whileConcurrent(ask func() errcode.Code) wire.ErrCode {
	start := clock.Now(c.Ctx)
	for {
		code := ask()
		if code != errcode.ConcurrentTransactions || clock.Since(c.Ctx, start) >= enlistPatience || clock.Sleep(c.Ctx, enlistBackoff) != nil {
			return code
		}
	}
}

// txnMember is a transactional batch of a Produce request, with its partition.
type txnMember struct {
	job       *produceJob
	partition Partition
}

// enlistment is the coordinator's decision on one batch.
type enlistment struct {
	decided bool
	code    wire.ErrCode
	// open is set if the transaction is already open in the partition.
	open bool
	// err is set if the partition rejected the batch before the coordinator was asked.
	err error
}

// enlistAll asks the coordinator about all partitions of a request at once, which costs it one write.
// A batch that stays undecided is left to enlist.
func (c *Call) enlistAll(in *kmsg.ProduceRequest, jobs []produceJob) {
	var members []txnMember
	var first batch.Header
	for i := range jobs {
		h, p, err := c.checkProduce(in, &jobs[i])
		if err != nil || !h.IsTransactional() {
			continue
		}
		if len(members) == 0 {
			first = h
		}
		if h.ProducerID == first.ProducerID && h.ProducerEpoch == first.ProducerEpoch {
			members = append(members, txnMember{&jobs[i], p})
		}
	}
	c.askCoordinator(in, &first, members)
	for _, m := range members {
		switch m.job.enlistment.code {
		case wire.ErrTransactionAbortable, wire.ErrOperationNotAttempted, wire.ErrUnknownTopicOrPartition,
			wire.ErrPolicyViolation:
			m.job.enlistment = enlistment{} // another partition may be the cause
		}
	}
}

// takeGuards asks the partitions concurrently, because each may have to wait for its shard.
func takeGuards(ctx context.Context, h *batch.Header, members []txnMember) {
	producer, epoch := h.ProducerID, h.ProducerEpoch
	take := func(i int) {
		guard, open, err := members[i].partition.Guard(ctx, producer, epoch)
		members[i].job.guard = guard
		members[i].job.enlistment = enlistment{decided: true, open: open, err: err}
	}
	if len(members) == 1 {
		take(0)
		return
	}
	each(ctx, len(members), appendAllMax, take)
}

// askCoordinator decides the enlistment of one producer's batches. It leaves out the partitions
// in which the transaction is already open.
func (c *Call) askCoordinator(in *kmsg.ProduceRequest, h *batch.Header, members []txnMember) {
	var asked []*produceJob
	code := c.whileConcurrent(func() errcode.Code {
		add := transaction.Add{
			ID: strings.Clone(*in.TransactionID), ProducerID: h.ProducerID, Epoch: h.ProducerEpoch,
			VerifyOnly: in.Version < produceAddsPartitions,
		}
		// Each attempt needs new guards, because the awaited marker has ended the previous ones.
		takeGuards(c.Ctx, h, members)
		asked = asked[:0]
		for _, m := range members {
			if e := m.job.enlistment; e.err == nil && !e.open {
				asked = append(asked, m.job)
				add.Partitions = append(add.Partitions, m.partition.Name())
			}
		}
		if len(asked) == 0 {
			return errcode.None
		}
		return c.Transactions.Enlist(c.Ctx, add)
	})
	for _, j := range asked {
		j.enlistment.code = code
	}
}

// enlist ensures that a batch's transaction is open and includes the partition. A late batch of a
// finished transaction could otherwise open one that nobody ends (KIP-890).
func (c *Call) enlist(in *kmsg.ProduceRequest, j *produceJob, h *batch.Header, p Partition) error {
	if !j.enlistment.decided {
		c.askCoordinator(in, h, []txnMember{{j, p}})
	}
	code := j.enlistment.code
	if code == wire.None {
		return j.enlistment.err
	}
	switch code {
	case wire.ErrConcurrentTransactions, wire.ErrCoordinatorLoadInProgress, wire.ErrCoordinatorNotAvailable, wire.ErrNotCoordinator:
		// What any producer sends again (Kafka parity).
		return wire.Errorf(wire.ErrNotEnoughReplicas, "Cannot verify %s with the transaction coordinator: %s.", p.Name(), code)
	case wire.ErrTransactionAbortable:
		if in.Version < produceKnowsAbortable {
			code = wire.ErrInvalidTxnState
		}
		return wire.Errorf(code, "Partition %s wasn't added to the transaction.", p.Name())
	case wire.ErrUnknownProducerID:
		return wire.Errorf(c.forAdopted(code, in.Version >= produceKnowsAbortable), "This cluster has replaced the producer's former one: abort the transaction and repeat it.")
	case wire.ErrProducerFenced:
		return wire.ErrInvalidProducerEpoch // Kafka parity: of Produce
	}
	return code
}
