package handover

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/clients"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

// fetchBytes bounds a response, whose records pass through memory during a handover.
const fetchBytes = 4 << 20

// position is what a Fetch says about one partition.
type position struct {
	offset types.Offset
	// hasEpoch is set if the consumer's metadata has a leader epoch that it can be made to forget.
	// librdkafka sends 0 for none.
	hasEpoch bool
	// isUnvalidated is set if the consumer never checks its position against a leader epoch, and so needs no marker.
	isUnvalidated bool
}

// validatingVersion is the version of Fetch from which a consumer may validate its position (KIP-320) although its
// metadata has no epoch.
const validatingVersion = 11

// fetch serves a consumer without a fetch session, so that each request shows all its positions.
func (f *filter) fetch(ctx context.Context, req *wire.Request, v *view) (*wire.Response, error) {
	msg, err := req.Decode()
	in, ok := msg.(*kmsg.FetchRequest)
	if err != nil || !ok {
		return f.Server.Handle(ctx, req)
	}
	if in.SessionEpoch > 0 {
		return wire.Encode(req, &kmsg.FetchResponse{ErrorCode: int16(wire.ErrFetchSessionIDNotFound)}), nil
	}
	in.SessionEpoch, in.Rack, in.MaxBytes = -1, "", min(in.MaxBytes, fetchBytes)
	positions := map[types.TopicPartition]position{}
	// A franz-go consumer finds Kafka's leaders by itself, and a rejection would only make it wait.
	c := clients.Of(req)
	forgets := c == nil || !c.Client().IsFranzGo()
	for _, t := range in.Topics {
		h, name := v.topic(t.Topic, t.TopicID)
		for i := 0; h != nil && i < len(t.Partitions); i++ {
			p := &t.Partitions[i]
			positions[types.TopicPartition{Topic: name, Partition: p.Partition}] = position{
				offset:        types.Offset(p.FetchOffset),
				hasEpoch:      forgets && p.CurrentLeaderEpoch > 0 && planrecord.HidesEpochs(h.mirror.Return.Topic(name)),
				isUnvalidated: req.Version < validatingVersion && p.CurrentLeaderEpoch == noEpoch,
			}
			p.CurrentLeaderEpoch = noEpoch
		}
	}
	req.Body = in.AppendTo(nil)
	for _, h := range v.all {
		h.readers.add(ctx, c)
	}
	resp, err := f.Server.Handle(ctx, req)
	if err != nil || len(positions) == 0 {
		return resp, err
	}
	return rewrite(req, resp, func(msg kmsg.Response) {
		for _, t := range msg.(*kmsg.FetchResponse).Topics {
			h, name := v.topic(t.Topic, t.TopicID)
			for i := 0; h != nil && i < len(t.Partitions); i++ {
				tp := types.TopicPartition{Topic: name, Partition: t.Partitions[i].Partition}
				f.fetched(ctx, req, h, tp, positions[tp], &t.Partitions[i])
			}
		}
	})
}

// fetched moves a consumer on by one partition's response, which it may replace with an error.
func (f *filter) fetched(
	ctx context.Context, req *wire.Request, h *handover, tp types.TopicPartition, at position, out *kmsg.FetchResponseTopicPartition,
) {
	c := clients.Of(req)
	ret, code := h.mirror.Return, wire.ErrCode(out.ErrorCode)
	switch {
	case code == wire.ErrTopicAuthorizationFailed:
	case ret.OpenedAt > 0: // the log is being rolled back, and a consumer would reset its position
		redirect(out)
	case code != wire.None:
	case ret.Committed():
	case !f.leads(ret.Topic(tp.Topic), tp.Partition):
		redirect(out)
	case !h.readers.observe(c, tp, at, ret.Topic(tp.Topic).Lowers(tp.Partition), f.Now()):
		redirect(out)
	case at.offset >= types.Offset(out.HighWatermark) && ret.Phase == meta.ReturnVerifying && h.readers.claimMarker(c, tp, at.offset):
		f.appendMarker(ctx, req, h, tp, types.Offset(out.HighWatermark))
	}
}

// appendMarker gives an idle consumer another batch to read, because it keeps the epoch of its last one. Only a log that
// ends with a marker gets one: some applications fail on a marker, or wait for a record at the last offset.
func (f *filter) appendMarker(ctx context.Context, req *wire.Request, h *handover, tp types.TopicPartition, high types.Offset) {
	endsWithMarker, err := f.isMarker(ctx, req, tp, high-1)
	id, _ := writeback.ProducersOf(h.mirror.Return.ID).Filler(0)
	switch {
	case err != nil:
		h.readers.dropMarker(tp)
	case !endsWithMarker:
		h.readers.withholdMarker(tp)
	case f.WriteMarker(ctx, api.TxnMarker{ProducerID: id}, tp) != wire.None:
		h.readers.dropMarker(tp)
	}
}

// isMarker reads one batch with a client's permissions. An offset below the log start has none.
func (f *filter) isMarker(ctx context.Context, from *wire.Request, tp types.TopicPartition, at types.Offset) (bool, error) {
	in := kmsg.NewPtrFetchRequest()
	in.Version = validatingVersion
	in.MaxBytes = 1
	in.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, Partitions: []kmsg.FetchRequestTopicPartition{
		{Partition: tp.Partition, FetchOffset: int64(at), CurrentLeaderEpoch: noEpoch, PartitionMaxBytes: 1},
	}}}
	req := *from
	req.Version, req.Body = in.Version, in.AppendTo(nil)
	resp, err := f.Server.Handle(ctx, &req)
	if err != nil {
		return false, err
	}
	msg, err := wire.DecodeResponse(&req, resp)
	if err != nil {
		return false, err
	}
	for _, t := range msg.(*kmsg.FetchResponse).Topics {
		for _, p := range t.Partitions {
			header, err := batch.ParseHeader(p.RecordBatches)
			if err == nil && header.IsControl() {
				return true, nil
			}
		}
	}
	return false, nil
}

func (f *filter) leads(t *meta.ReturnTopic, partition int32) bool {
	rec, _ := f.Image().Partition(t.ID, partition)
	return rec != nil && rec.Leader == f.NodeID
}

// redirect makes the consumer request metadata and try again.
func redirect(out *kmsg.FetchResponseTopicPartition) {
	partition := out.Partition
	*out = kmsg.NewFetchResponseTopicPartition()
	out.Partition, out.ErrorCode, out.HighWatermark, out.RecordBatches = partition, int16(wire.ErrNotLeaderOrFollower), -1, []byte{}
}
