package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// Routing keeps clients running while the primary changes; see package redirect. It is only
// called for requests that have failed.
type Routing interface {
	HoldWrite(ctx context.Context, w HeldWrite) Rejection
	Misdirected(ctx context.Context, req *wire.Request, id meta.PartitionID)
	PassEpoch(ctx context.Context, req *wire.Request, id meta.PartitionID, known types.LeaderEpoch)
}

// HeldWrite is a write that a partition has rejected as read-only.
type HeldWrite struct {
	Request   *wire.Request
	Partition meta.PartitionID
	// Batch is nil unless the request is a Produce.
	Batch []byte
	// DelaysAck is set if the response also acknowledges another partition's batch.
	DelaysAck bool
	// Retry repeats the write, and reports whether it got another result.
	Retry func() bool
}

// Rejection makes a client send a write again. The zero value is none.
type Rejection struct {
	Code wire.ErrCode
	// LogStart is the log start offset to report.
	LogStart types.Offset
	// EndsConnection keeps later batches on the connection from overtaking the rejected one.
	EndsConnection bool
}

// renewed returns the call with the newest image.
func (c *Call) renewed() *Call {
	again := *c
	again.Image = c.Server.Image()
	return &again
}

// isReadOnly reports whether a read-only partition has rejected the batch unwritten.
func (j *produceJob) isReadOnly() bool {
	return j.body != nil && j.err != nil && CodeOf(j.err) == wire.ErrPolicyViolation
}

// holdReadOnly makes the batches that read-only partitions have rejected wait out a short fence or a promotion.
func (c *Call) holdReadOnly(in *kmsg.ProduceRequest, jobs []produceJob) {
	var held []*produceJob
	appended := false
	for i := range jobs {
		if jobs[i].err == nil {
			appended = true
		} else if jobs[i].isReadOnly() {
			held = append(held, &jobs[i])
		}
	}
	if len(held) == 0 || c.Routing == nil {
		return
	}
	each(c.Ctx, len(held), appendAllMax, func(i int) { c.holdAppend(in, held[i], appended && in.Acks != 0) })
	if slices.ContainsFunc(held, func(j *produceJob) bool { return j.rejection.EndsConnection }) {
		c.last = true
	}
}

func (c *Call) holdAppend(in *kmsg.ProduceRequest, j *produceJob, delaysAck bool) {
	retry := func() bool {
		*j = produceJob{hint: noHint, ref: j.ref, index: j.index, raw: j.raw, body: j.body}
		c.renewed().appendOne(in, j)
		return !j.isReadOnly()
	}
	j.rejection = c.Routing.HoldWrite(c.Ctx, HeldWrite{
		Request: c.Req, Partition: meta.PartitionID{Topic: j.id, Number: j.index}, Batch: j.raw, DelaysAck: delaysAck,
		Retry: retry,
	})
	if j.rejection.Code != wire.None {
		j.err = wire.Errorf(j.rejection.Code, "The partition is read-only while the primary cluster changes; retry.")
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
	id := meta.PartitionID{Topic: t.ID, Number: add.Partitions[i].Partition}
	rejection := c.Routing.HoldWrite(c.Ctx, HeldWrite{Request: c.Req, Partition: id, Retry: retry})
	if rejection.Code != wire.None {
		return wire.ErrConcurrentTransactions, nil // every client retries it
	}
	return code, refused
}

// noteCode reports a request that belongs to another coordinator.
func (c *Call) noteCode(code wire.ErrCode) {
	if code == wire.ErrNotCoordinator && c.Routing != nil {
		c.Routing.Misdirected(c.Ctx, c.Req, meta.PartitionID{})
	}
}

// notePartition does so for one of a request's partitions, and reports the leader epoch that the client has sent for it.
func (c *Call) notePartition(code wire.ErrCode, ref topicRef, index int32, known types.LeaderEpoch) {
	if code != wire.ErrNotLeaderOrFollower && code != wire.ErrUnknownLeaderEpoch || c.Routing == nil {
		return
	}
	id := meta.PartitionID{Topic: ref.id, Number: index}
	if t, exists := c.Image.TopicByName(ref.name); exists && !ref.useID {
		id.Topic = t.ID
	}
	c.Routing.PassEpoch(c.Ctx, c.Req, id, known)
	if code == wire.ErrNotLeaderOrFollower {
		c.Routing.Misdirected(c.Ctx, c.Req, id)
	}
}

// noteCoordinator does so for the responses of coordinators to producers and consumers.
func (c *Call) noteCoordinator(out kmsg.Response) {
	switch r := out.(type) {
	case *kmsg.JoinGroupResponse:
		c.noteCode(wire.ErrCode(r.ErrorCode))
	case *kmsg.HeartbeatResponse:
		c.noteCode(wire.ErrCode(r.ErrorCode))
	case *kmsg.OffsetCommitResponse:
		if len(r.Topics) > 0 && len(r.Topics[0].Partitions) > 0 {
			c.noteCode(wire.ErrCode(r.Topics[0].Partitions[0].ErrorCode))
		}
	case *kmsg.OffsetFetchResponse:
		c.noteCode(wire.ErrCode(r.ErrorCode))
		if len(r.Groups) > 0 {
			c.noteCode(wire.ErrCode(r.Groups[0].ErrorCode))
		}
	case *kmsg.InitProducerIDResponse:
		c.noteCode(wire.ErrCode(r.ErrorCode))
	case *kmsg.ConsumerGroupHeartbeatResponse:
		c.noteCode(wire.ErrCode(r.ErrorCode))
	case *kmsg.ShareGroupHeartbeatResponse:
		c.noteCode(wire.ErrCode(r.ErrorCode))
	case *kmsg.StreamsGroupHeartbeatResponse:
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
