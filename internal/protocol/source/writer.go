package source

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
)

// Writer adds the requests that change a Kafka cluster. Only a return and a fence use one.
// No call that writes records or markers retries: after an error the outcome is unknown.
type Writer struct {
	*Client
	// via selects the connections of its own requests.
	via purpose
}

// NewWriter returns a Writer for a client that has not been used yet.
func NewWriter(c *Client, writes *OpenWrites) Writer {
	c.writes = writes
	return Writer{Client: c}
}

// sendWrite sends a request to a broker, or to any for types.NoBroker, and waits out the throttle time.
func sendWrite[R kmsg.Response](ctx context.Context, w Writer, broker types.BrokerID, req kmsg.Request) (resp R, err error) {
	err = w.withConn(ctx, broker, func(cn *conn) error {
		kr, err := w.sendOn(ctx, cn, req)
		if err == nil {
			resp = kr.(R)
		}
		return err
	})
	return resp, err
}

func (w Writer) withConn(ctx context.Context, broker types.BrokerID, use func(*conn) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if broker == types.NoBroker {
		return w.anyBrokerFor(ctx, w.via, use)
	}
	cn, err := w.brokerConn(ctx, broker, w.via)
	if err != nil {
		return err
	}
	return use(cn)
}

func (w Writer) sendOn(ctx context.Context, cn *conn, req kmsg.Request) (kmsg.Response, error) {
	version, err := writerVersion(cn, kmsg.Key(req.Key()))
	if err != nil {
		return nil, err
	}
	req.SetVersion(version)
	if kindOf(req) == adminWrite {
		if err := w.writes.AwaitOrphans(ctx, cn.writes.cluster); err != nil {
			return nil, err
		}
	}
	resp, err := cn.askAt(ctx, req, w.cfg.RequestTimeout)
	if err != nil {
		cn.retire() // an unread response may have announced a throttle
		return nil, err
	}
	w.awaitThrottle(ctx, cn, resp)
	return resp, nil
}

// loggedThrottle is the throttle time from which a wait is logged.
const loggedThrottle = 5 * time.Second

// awaitThrottle waits for a response's throttle time. Kafka does not read the connection until
// then, so a request sent earlier could time out here and still be executed later.
func (w Writer) awaitThrottle(ctx context.Context, cn *conn, resp kmsg.Response) {
	throttled, ok := resp.(kmsg.ThrottleResponse)
	if !ok {
		return
	}
	ms, _ := throttled.Throttle()
	pause := time.Duration(ms) * time.Millisecond
	if pause <= 0 {
		return
	}
	if pause >= loggedThrottle {
		w.log.Warn("waiting for a Kafka quota; raise it for this user or client id", "broker", cn.address, "request", kmsg.NameForKey(resp.Key()), "throttle", pause)
	}
	select {
	case <-time.After(pause):
	case <-cn.ctx.Done():
	case <-ctx.Done():
		cn.retire()
	}
}

// Rejection returns the error for a response's code, or nil.
func Rejection(op string, code Code, message *string) error {
	if code == CodeNone {
		return nil
	}
	sentence := code.String()
	if text(message) != "" {
		sentence += ": " + *message
	}
	return &Error{Kind: ErrAnswer, Op: op, Code: code, Sentence: sentence}
}

// CodeOf returns the Kafka error code behind err, or CodeNone.
func CodeOf(err error) Code {
	if e := (*Error)(nil); errors.As(err, &e) {
		return e.Code
	}
	return CodeNone
}

func incomplete(op string) error { return protocolError("", op, "the response is incomplete") }

// brokerTimeout makes the broker give up before the client does.
func (w Writer) brokerTimeout() int32 { return int32(w.cfg.RequestTimeout.Milliseconds() * 2 / 3) }

// Produce appends one batch with acks=all and returns its base offset.
func (w Writer) Produce(ctx context.Context, leader types.BrokerID, tp types.TopicPartition, transactionalID string, raw []byte) (types.Offset, error) {
	resp, err := sendWrite[*kmsg.ProduceResponse](ctx, w, leader, w.produceRequest(tp, transactionalID, raw))
	if err != nil {
		return 0, err
	}
	return baseOffset(resp)
}

func (w Writer) produceRequest(tp types.TopicPartition, transactionalID string, raw []byte) *kmsg.ProduceRequest {
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: w.brokerTimeout(), Topics: []kmsg.ProduceRequestTopic{{
		Topic: tp.Topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: tp.Partition, Records: raw}},
	}}}
	if transactionalID != "" {
		req.TransactionID = &transactionalID
	}
	return req
}

func baseOffset(resp *kmsg.ProduceResponse) (types.Offset, error) {
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, incomplete("Produce")
	}
	p := resp.Topics[0].Partitions[0]
	return types.Offset(p.BaseOffset), Rejection("Produce", Code(p.ErrorCode), p.ErrorMessage)
}

// DeleteRecords raises a partition's log start.
func (w Writer) DeleteRecords(ctx context.Context, leader types.BrokerID, tp types.TopicPartition, before types.Offset) error {
	resp, err := sendWrite[*kmsg.DeleteRecordsResponse](ctx, w, leader, &kmsg.DeleteRecordsRequest{TimeoutMillis: w.brokerTimeout(),
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: tp.Partition, Offset: int64(before)}}}}})
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return incomplete("DeleteRecords")
	}
	return Rejection("DeleteRecords", Code(resp.Topics[0].Partitions[0].ErrorCode), nil)
}

// Bounds are a partition's offsets at its leader, read in the order of the fields.
type Bounds struct {
	Start, Stable, High, End types.Offset
	Err                      error
}

// Bounds asks one leader for the offsets of partitions, in one round trip.
func (w Writer) Bounds(ctx context.Context, leader types.BrokerID, partitions []types.TopicPartition) map[types.TopicPartition]*Bounds {
	const consumer, debugger = -1, -2 // Kafka reports the log end to the latter
	out := make(map[types.TopicPartition]*Bounds, len(partitions))
	for _, tp := range partitions {
		out[tp] = &Bounds{}
	}
	var requests []kmsg.Request
	for _, q := range []struct {
		replica   int32
		isolation int8
		at        types.Millis
	}{{consumer, 0, Earliest}, {consumer, 1, Latest}, {consumer, 0, Latest}, {debugger, 0, Latest}} {
		req := &kmsg.ListOffsetsRequest{ReplicaID: q.replica, IsolationLevel: q.isolation}
		grouped(partitions, func(tp types.TopicPartition) types.TopicPartition { return tp },
			func(name string) { req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: name}) },
			func(tp types.TopicPartition) {
				t := &req.Topics[len(req.Topics)-1]
				t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: tp.Partition, CurrentLeaderEpoch: -1, Timestamp: int64(q.at)})
			})
		requests = append(requests, req)
	}
	responses, err := w.sendInOrder(ctx, leader, requests...)
	for i := 0; i < len(responses) && err == nil; i++ {
		err = takeBound(responses[i].(*kmsg.ListOffsetsResponse), i, out)
	}
	if err != nil {
		for _, b := range out {
			b.Err = err
		}
	}
	return out
}

func takeBound(resp *kmsg.ListOffsetsResponse, field int, out map[types.TopicPartition]*Bounds) error {
	seen := 0
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if b := out[types.TopicPartition{Topic: t.Topic, Partition: p.Partition}]; b != nil {
				seen++
				*[...]*types.Offset{&b.Start, &b.Stable, &b.High, &b.End}[field] = types.Offset(p.Offset)
				if b.Err == nil {
					b.Err = Rejection("ListOffsets", Code(p.ErrorCode), nil)
				}
			}
		}
	}
	if seen != len(out) {
		return incomplete("ListOffsets")
	}
	return nil
}

// GroupPosition is an offset to commit.
type GroupPosition struct {
	types.TopicPartition
	Offset   types.Offset
	Metadata string
}

// CommitOffsets sets the offsets of a group without members. It sends no leader epoch: a Java
// consumer reads nothing after a commit with an epoch that Kafka has not reached.
func (w Writer) CommitOffsets(ctx context.Context, group string, offsets []GroupPosition) error {
	for _, list := range splitCommit(group, offsets) {
		if err := w.commitOffsets(ctx, group, list); err != nil {
			w.forgetCoordinator(group)
			return err
		}
	}
	return nil
}

// commitBytes bounds one commit, which Kafka writes as one batch of at most 1 MiB by default.
const commitBytes = 512 << 10

// splitCommit divides a group's offsets into commits. There is at least one.
func splitCommit(group string, offsets []GroupPosition) (commits [][]GroupPosition) {
	const overhead = 80 // of a record, apart from its strings
	from, size := 0, 0
	for i, o := range offsets {
		if size >= commitBytes {
			commits, from, size = append(commits, offsets[from:i]), i, 0
		}
		size += len(group) + len(o.Topic) + len(o.Metadata) + overhead
	}
	return append(commits, offsets[from:])
}

func (w Writer) commitOffsets(ctx context.Context, group string, offsets []GroupPosition) error {
	coordinator, err := w.coordinator(ctx, group)
	if err != nil {
		return err
	}
	req := &kmsg.OffsetCommitRequest{Group: group, Generation: -1}
	grouped(offsets, func(o GroupPosition) types.TopicPartition { return o.TopicPartition },
		func(name string) { req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: name}) },
		func(o GroupPosition) {
			t := &req.Topics[len(req.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: o.Partition, Offset: int64(o.Offset), LeaderEpoch: -1, Metadata: &o.Metadata})
		})
	resp, err := sendWrite[*kmsg.OffsetCommitResponse](ctx, w, coordinator, req)
	if err != nil {
		return err
	}
	seen := 0
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if seen++; p.ErrorCode != 0 {
				return Rejection(fmt.Sprintf("OffsetCommit of group %q", group), Code(p.ErrorCode), nil)
			}
		}
	}
	if seen != len(offsets) {
		return incomplete("OffsetCommit")
	}
	return nil
}
