package cluster

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
)

// Offsets in transactions: producers commit a group's offsets as part of what they write
// (KIP-98), frame by frame through the production coordinators of both. Each id has a group
// of its own, whose offsets are numbers that only rise.
//
// A client of before KIP-890 that hears nothing of its commit aborts: a copy that is still
// under way could come into its next transaction of the same epoch, and no broker can know.

// groupReader asks for a group's offsets again and again, as a consumer does that begins:
// only for those that no open transaction may change (KIP-447).
type groupReader struct {
	w           *TxnWorld
	id          *TxnID
	coordinator types.BrokerID
	since       time.Duration // when its last whole answer was asked for, -1: never
}

// groupOf is the group whose offsets an id's transactions commit.
func (id *TxnID) group() string { return id.Name + "'s group" }

// commitOffsets makes an offset of the id's group a part of the transaction; false: it
// can only be aborted.
func (x *TxnClient) commitOffsets(t *TransactionRun) bool {
	if !x.ID.Bumps && !x.addOffsets() {
		return false
	}
	d := x.dice()
	c := x.World.judge.commits(t, int32(d.IntN(x.World.Cluster.Options.Partitions)))
	at := types.BrokerID(0)
	for range addTries {
		if at == 0 {
			at = x.World.lookForGroup(x.Who(), x.ID.group(), d)
		}
		code := wire.ErrCoordinatorNotAvailable
		if at != 0 {
			code = x.sendOffsets(at, c)
		}
		switch code {
		case wire.None:
			return true
		case wire.ErrProducerFenced, wire.ErrInvalidProducerEpoch, wire.ErrInvalidProducerIDMapping:
			x.Stop("TxnOffsetCommit: " + code.Error())
			return false
		case wire.ErrRequestTimedOut:
			if !x.ID.Bumps {
				x.World.k.Probe("transaction: an offset of unknown fate")
				return false
			}
			at = 0
		case wire.ErrNotCoordinator, wire.ErrCoordinatorNotAvailable:
			at = 0
		case wire.ErrCoordinatorLoadInProgress, wire.ErrConcurrentTransactions, wire.ErrUnknownTopicOrPartition:
		default:
			x.World.k.Probe("transaction: offsets not taken: " + code.Error())
			return false
		}
		if x.Stopped {
			return false
		}
		x.pause(20*time.Millisecond, 200*time.Millisecond)
	}
	return false
}

// addOffsets has the transaction's coordinator add the group (before KIP-890).
func (x *TxnClient) addOffsets() bool {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.Version, req.TransactionalID, req.ProducerID, req.ProducerEpoch, req.Group = 3, x.ID.Name, int64(x.ProducerID), x.Epoch, x.ID.group()
	return x.addTo("AddOffsetsToTxn", req, func(r kmsg.Response) int16 { return r.(*kmsg.AddOffsetsToTxnResponse).ErrorCode })
}

// sendOffsets sends one attempt to the group's coordinator.
func (x *TxnClient) sendOffsets(to types.BrokerID, c *txnCommit) wire.ErrCode {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.Version, req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = 3, x.ID.Name, x.ID.group(), int64(x.ProducerID), x.Epoch
	if x.ID.Bumps {
		req.Version = 5
	}
	part := kmsg.NewTxnOffsetCommitRequestTopicPartition()
	part.Partition, part.Offset, part.Metadata = c.partition, int64(c.number), &c.text
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.Partitions = TopicName, []kmsg.TxnOffsetCommitRequestTopicPartition{part}
	req.Topics = append(req.Topics, topic)
	code := func(r kmsg.Response) wire.ErrCode {
		return wire.ErrCode(r.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	}
	resp, err := x.World.request(sending{from: x.Who(), to: x.World.Cluster.Machine(to), req: req, timeout: workload.ClientTimeout, onTime: !x.ID.Bumps}, func(m *Machine, r kmsg.Response) {
		if code(r) == wire.None {
			x.World.judge.pending(m, c)
		}
	})
	if err != nil {
		return wire.ErrRequestTimedOut
	}
	return code(resp)
}

// lookForGroup asks some broker who coordinates a group, 0 if it doesn't say.
func (w *TxnWorld) lookForGroup(who, group string, d kernel.Dice) types.BrokerID {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version, req.CoordinatorKey, req.CoordinatorType = 3, group, 0
	resp, err := w.request(sending{from: who, to: w.Cluster.AnyMachine(d), req: req, timeout: workload.ClientTimeout}, nil)
	if err != nil {
		return 0
	}
	if r := resp.(*kmsg.FindCoordinatorResponse); r.ErrorCode == 0 && w.Cluster.Machine(types.BrokerID(r.NodeID)) != nil {
		return types.BrokerID(r.NodeID)
	}
	return 0
}

func (r *groupReader) who() string { return "reader of " + r.id.group() }

func (r *groupReader) run() {
	d := r.w.k.Dice(r.who())
	r.since = -1
	for {
		if r.coordinator == 0 {
			r.coordinator = r.w.lookForGroup(r.who(), r.id.group(), d)
		}
		if r.coordinator != 0 && !r.fetch() {
			r.coordinator = 0
		}
		_, _ = r.w.p.Wait(r.w.p.Context(), d.Between(50*time.Millisecond, 800*time.Millisecond), nil) // nothing ends it
	}
}

func (r *groupReader) fetch() bool {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Version, req.Group, req.RequireStable = 7, r.id.group(), true
	topic := kmsg.NewOffsetFetchRequestTopic()
	topic.Topic = TopicName
	for p := range r.w.Cluster.Options.Partitions {
		topic.Partitions = append(topic.Partitions, int32(p))
	}
	req.Topics = append(req.Topics, topic)
	sent := r.w.k.Now
	resp, err := r.w.request(sending{from: r.who(), to: r.w.Cluster.Machine(r.coordinator), req: req, timeout: workload.ClientTimeout}, func(m *Machine, resp kmsg.Response) {
		if f := resp.(*kmsg.OffsetFetchResponse); f.ErrorCode == 0 {
			r.w.judge.offsetsTold(m, r.id, f.Topics[0].Partitions, sent)
		}
	})
	if err != nil {
		return false
	}
	f := resp.(*kmsg.OffsetFetchResponse)
	if code := wire.ErrCode(f.ErrorCode); code != wire.None {
		return code == wire.ErrCoordinatorLoadInProgress
	}
	for _, p := range f.Topics[0].Partitions {
		if wire.ErrCode(p.ErrorCode) == wire.ErrUnstableOffsetCommit {
			r.w.k.Probe("transaction: an offset isn't stable yet")
			return true
		}
	}
	r.since = sent
	return true
}

// behind says what the reader lacks after the faults: a whole answer, once all ids have committed.
func (r *groupReader) behind() string {
	if len(r.w.judge.lost) > 0 || r.w.Cluster.Check.ledger(r.w.offsetsPartition(r.id)).unclean >= 0 {
		return "" // what an unclean election took may have been the end of a transaction
	}
	for _, id := range r.w.ids {
		if x := id.Current; x != nil && r.since < x.committed {
			return r.w.judge.endsInTime(r.who() + " has had no whole answer since the last commit")
		}
	}
	if r.since < r.w.Cluster.healedAt {
		return r.who() + " has had no whole answer since the faults ended"
	}
	return ""
}

// offsetsPartition is where the offsets of an id's group are.
func (w *TxnWorld) offsetsPartition(id *TxnID) meta.PartitionID {
	return meta.PartitionID{Topic: w.Cluster.offsetsTopic, Number: statelog.PartitionFor(id.group(), offsetsPartitions)}
}

// txnCommit is an offset that a transaction commits.
type txnCommit struct {
	t         *TransactionRun
	number    int // of the commit, and the offset
	partition int32
	text      string // its metadata
	// in is the leader epoch of the coordinator that has taken it, at the moment at; -1: none has said so.
	in types.LeaderEpoch
	at time.Duration
}

// String is how findings tell of it.
func (c *txnCommit) String() string { return fmt.Sprintf("offset %d of %v", c.number, c.t) }
