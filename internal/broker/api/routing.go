package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/protocol/wire"
)

// Routing keeps clients running while the primary changes; see package redirect. It is only
// called for requests that have failed.
type Routing interface {
	HoldWrite(ctx context.Context, id meta.PartitionID, size int, retry func() bool) (later bool)
	Misdirected(ctx context.Context, req *wire.Request)
}

// errPaused also ends the connection, so that no later batch on it overtakes the rejected one.
var errPaused = wire.Errorf(wire.ErrNotLeaderOrFollower, "The partition is read-only while the primary cluster changes; retry.")

// renewed returns the call with the newest image.
func (c *Call) renewed() *Call {
	again := *c
	again.Image = c.Server.Image()
	return &again
}

// appendOrWait is appendOne that waits out a short fence or a promotion.
func (c *Call) appendOrWait(in *kmsg.ProduceRequest, j *produceJob) {
	defer j.releaseBatch()
	c.appendOne(in, j)
	if j.err != nil && c.Routing != nil && CodeOf(j.err) == wire.ErrPolicyViolation {
		c.holdAppend(in, j)
	}
}

func (c *Call) holdAppend(in *kmsg.ProduceRequest, j *produceJob) {
	retry := func() bool {
		if j.body == nil { // it failed after its append, so only the client can send it again
			j.err = errPaused
			return true
		}
		*j = produceJob{hint: noHint, ref: j.ref, index: j.index, raw: j.raw, body: j.body}
		c.renewed().appendOne(in, j)
		return CodeOf(j.err) != wire.ErrPolicyViolation
	}
	if c.Routing.HoldWrite(c.Ctx, meta.PartitionID{Topic: j.id, Number: j.index}, len(j.raw), retry) {
		j.err = errPaused
	}
}

// addOrWait is addAll that waits out a short fence or a promotion.
func (c *Call) addOrWait(add transaction.Add) (wire.ErrCode, refusedPartitions) {
	code, refused := c.addAll(add)
	readOnly := func() int {
		for i, tp := range add.Partitions {
			if refused[tp] == wire.ErrPolicyViolation {
				return i
			}
		}
		return -1
	}
	i := readOnly()
	if i < 0 || c.Routing == nil {
		return code, refused
	}
	retry := func() bool {
		code, refused = c.renewed().addAll(add)
		return readOnly() < 0
	}
	t, _ := c.Image.TopicByName(add.Partitions[i].Topic)
	if c.Routing.HoldWrite(c.Ctx, meta.PartitionID{Topic: t.ID, Number: add.Partitions[i].Partition}, len(c.Req.Body), retry) {
		return wire.ErrConcurrentTransactions, nil // every client retries it
	}
	return code, refused
}

// noteCode reports a request that belongs to another node.
func (c *Call) noteCode(code wire.ErrCode) {
	if (code == wire.ErrNotLeaderOrFollower || code == wire.ErrNotCoordinator) && c.Routing != nil {
		c.Routing.Misdirected(c.Ctx, c.Req)
	}
}

// noteCoordinator does so for the responses of coordinators to a producer. Consumers reconnect by themselves.
func (c *Call) noteCoordinator(out kmsg.Response) {
	switch r := out.(type) {
	case *kmsg.InitProducerIDResponse:
		c.noteCode(wire.ErrCode(r.ErrorCode))
	case *kmsg.AddOffsetsToTxnResponse:
		c.noteCode(wire.ErrCode(r.ErrorCode))
	case *kmsg.EndTxnResponse:
		c.noteCode(wire.ErrCode(r.ErrorCode))
	case *kmsg.AddPartitionsToTxnResponse:
		if len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 {
			c.noteCode(wire.ErrCode(r.Topics[0].Partitions[0].ErrorCode))
		}
	case *kmsg.TxnOffsetCommitResponse:
		if len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 {
			c.noteCode(wire.ErrCode(r.Topics[0].Partitions[0].ErrorCode))
		}
	}
}
