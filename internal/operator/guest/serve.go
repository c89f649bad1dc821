package guest

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/standby/takeover"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
	"tidemark/internal/storage/batch"
)

const (
	// longestWait bounds a replica's fetch, which must not look absent meanwhile.
	longestWait = time.Second
	// responseBytes bounds the records of one response.
	responseBytes = 10 << 20
	// markerDelay keeps a coordinator from repeating a rejected marker at once.
	markerDelay = 500 * time.Millisecond
)

// replicaOf returns the broker that has sent a fetch, or a negative id for a consumer.
func replicaOf(req *kmsg.FetchRequest) types.BrokerID {
	if req.Version >= 15 {
		return types.BrokerID(req.ReplicaState.ID)
	}
	return types.BrokerID(req.ReplicaID)
}

// fetch responds to a replica once it has something to do, or has waited long enough. It opens no fetch session.
func (h *handler) fetch(ctx context.Context, c *connection, header *wire.Request, req *kmsg.FetchRequest) *wire.Response {
	deadline := time.Now().Add(min(time.Duration(req.MaxWaitMillis)*time.Millisecond, longestWait))
	parts, news := h.fetchOnce(c, req)
	for news != nil && time.Now().Before(deadline) && ctx.Err() == nil {
		_, _ = clock.Wait(ctx, time.Until(deadline), news)
		parts, news = h.fetchOnce(c, req)
	}
	encoder := wire.NewFetchEncoder(header, 0, 0, len(req.Topics))
	for _, topic := range req.Topics {
		encoder.Topic(topic.Topic, topic.TopicID, len(topic.Partitions))
		for i := range topic.Partitions {
			encoder.Partition(&parts[i])
		}
		parts = parts[len(topic.Partitions):]
		encoder.EndTopic()
	}
	return encoder.Response(nil)
}

// fetchOnce returns no channel if the response must be sent. A truncation counts as sent once it has been decided.
func (h *handler) fetchOnce(c *connection, req *kmsg.FetchRequest) (parts []wire.FetchPartition, news <-chan struct{}) {
	t, broker, now := h.guest.table, replicaOf(req), time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.followerEpochs[broker] = types.BrokerEpoch(req.ReplicaState.Epoch)
	news, room := t.news, min(int(req.MaxBytes), responseBytes)
	for _, topic := range req.Topics {
		for i := range topic.Partitions {
			asked := &topic.Partitions[i]
			offset := types.Offset(asked.FetchOffset)
			part := wire.FetchPartition{
				Partition: asked.Partition, HighWatermark: offset, LastStable: offset, Preferred: types.NoBroker,
				DivergingEpoch: types.NoLeaderEpoch, Leader: types.NoBroker, LeaderEpoch: types.NoLeaderEpoch,
			}
			p := t.partitions[types.TopicPartition{Topic: t.names[topic.TopicID], Partition: asked.Partition}]
			if p == nil || types.LeaderEpoch(asked.CurrentLeaderEpoch) > p.State.Epoch {
				t.toStep.raise()
			} else if p.kafkaID == topic.TopicID {
				room -= h.respond(p, takeover.Fetch{Broker: broker, BrokerEpoch: t.followerEpochs[broker], Connection: c.id}, asked,
					room, now, &part)
			}
			if part.Code != 0 || part.DivergingEpoch >= 0 || len(part.Records) > 0 {
				news = nil
			}
			parts = append(parts, part)
		}
	}
	return parts, news
}

// respond completes one partition's response, and returns the size of its records. It is called with the table locked.
func (h *handler) respond(
	p *partition, f takeover.Fetch, asked *kmsg.FetchRequestTopicPartition, room int, now time.Time, part *wire.FetchPartition,
) int {
	if p.topic == nil && p.State.Has(takeover.Guest) && p.State.Replicas[0] == takeover.Guest {
		return 0 // its order is being stored, or the guest has yet to begin leaving it
	}
	f.Request = replica.Request{
		Offset: types.Offset(asked.FetchOffset), LastEpoch: types.LeaderEpoch(asked.LastFetchedEpoch),
		LeaderEpoch: types.LeaderEpoch(asked.CurrentLeaderEpoch),
	}
	f.LogStart = types.Offset(asked.LogStartOffset)
	verdict, end := p.Respond(f)
	if verdict == takeover.Truncate && p.Order.Lowers(f.LogStart) {
		p.startLoweredAt = now
	}
	at := p.feed.positions[f.Broker]
	if at != nil && at.connection > f.Connection { // the replica has given this fetch up
		return 0
	}
	if at == nil || at.connection < f.Connection {
		at = &position{connection: f.Connection}
		p.feed.positions[f.Broker] = at
	}
	at.Request, at.at, at.isFed = f.Request, now, verdict == takeover.Serve && p.topic != nil
	at.logStart = f.LogStart
	switch {
	case verdict == takeover.Truncate:
		part.DivergingEpoch, part.DivergingEnd = end.Epoch, end.End
	case !at.isFed:
	case f.Offset < p.feed.start && (p.Order.Follows || p.Order.Start > p.Order.Cut || asked.LogStartOffset == asked.FetchOffset):
		part.Code = wire.ErrOffsetOutOfRange // the replica begins again at the standby's log start
	case f.Offset < p.feed.start:
		p.feed.obstacle = takeover.Obstacle{Halt: meta.HaltStale, Text: fmt.Sprintf(
			"the log here begins at offset %d, and Kafka's ends at %d; abort the return and start another", p.feed.start, f.Offset)}
	case room > 0:
		return h.addRecords(p, at, min(room, int(asked.PartitionMaxBytes)), part)
	}
	return 0
}

func (h *handler) addRecords(p *partition, at *position, limit int, part *wire.FetchPartition) int {
	w, segmentBytes := p.feed.window, h.guest.table.segmentBytes[p.name.Topic]
	p.feed.check(at)
	if w == nil || !w.isAccepted || !w.covers(at.Offset) || !at.isChecked || segmentBytes == 0 {
		return 0
	}
	records, size := w.read(at.Offset, min(limit, segmentBytes), func(header *batch.Header, raw []byte) bool {
		return header.PartitionLeaderEpoch <= p.State.Epoch && h.guest.producers.admits(header, raw, p.topic.IsForeign)
	})
	for _, r := range records {
		if len(r) > 0 {
			part.Records = append(part.Records, wire.Piece{Mem: r})
		}
	}
	part.HighWatermark = max(part.HighWatermark, w.log.HighWatermark)
	if p.Order.Start > p.Order.Cut { // a replica begins a batch earlier if that straddles the start
		part.LogStart = min(p.Order.Start, at.Offset)
	}
	if p.Order.Follows {
		part.LogStart = min(p.feed.start, at.Offset)
	}
	return size
}

// coordinatorClient begins the client id with which Kafka's group coordinator asks for the lag of share groups.
const coordinatorClient = "NetworkPartitionMetadataClient-client-"

// isTool reports whether a client id is that of one of Kafka's tools, or the default of its admin client.
func isTool(clientID string) bool {
	return strings.HasPrefix(clientID, "adminclient-") || clientID == "GetOffsetShell"
}

// listOffsets tells a replica whose fetch was out of range where to begin. The guest claims no records beyond that. A group
// coordinator needs the log end, without which it fails every request for a share group's offsets.
func (h *handler) listOffsets(req *kmsg.ListOffsetsRequest, showsEnd bool) kmsg.Response {
	t, resp := h.guest.table, kmsg.NewPtrListOffsetsResponse()
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, topic := range req.Topics {
		listed := kmsg.ListOffsetsResponseTopic{Topic: topic.Topic}
		for _, asked := range topic.Partitions {
			part := kmsg.NewListOffsetsResponseTopicPartition()
			part.Partition, part.ErrorCode = asked.Partition, int16(errcode.NotLeaderOrFollower)
			p := t.partitions[types.TopicPartition{Topic: topic.Topic, Partition: asked.Partition}]
			if p != nil && types.Millis(asked.Timestamp) <= source.Latest {
				at := p.feed.positions[types.BrokerID(req.ReplicaID)]
				if at != nil && at.isFed && at.Offset < p.feed.start && p.feed.obstacle.Halt == "" {
					part.ErrorCode, part.Offset = 0, int64(p.feed.start)
				}
			}
			// Any other client could take this offset for its position.
			if showsEnd && types.Millis(asked.Timestamp) == source.Latest && p != nil && p.topic != nil {
				part.ErrorCode, part.Offset = 0, int64(max(p.Order.Cut, p.Copied()))
			}
			listed.Partitions = append(listed.Partitions, part)
		}
		resp.Topics = append(resp.Topics, listed)
	}
	return resp
}

// writeMarkers acknowledges a coordinator's markers for the truncated partitions, in which its transactions have no records.
// It would otherwise block their transactional ids until the hand-back.
func (h *handler) writeMarkers(ctx context.Context, req *kmsg.WriteTxnMarkersRequest) kmsg.Response {
	t, resp, delay := h.guest.table, kmsg.NewPtrWriteTxnMarkersResponse(), time.Duration(0)
	t.mu.Lock()
	for _, marker := range req.Markers {
		written := kmsg.WriteTxnMarkersResponseMarker{ProducerID: marker.ProducerID}
		for _, topic := range marker.Topics {
			results := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: topic.Topic}
			for _, n := range topic.Partitions {
				result := kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: n}
				p := t.partitions[types.TopicPartition{Topic: topic.Topic, Partition: n}]
				if p == nil || p.topic == nil || p.Order.Goal != takeover.Feed || !p.LeadsAlone() {
					result.ErrorCode, delay = int16(errcode.NotLeaderOrFollower), markerDelay
				}
				results.Partitions = append(results.Partitions, result)
			}
			written.Topics = append(written.Topics, results)
		}
		resp.Markers = append(resp.Markers, written)
	}
	t.mu.Unlock()
	_ = clock.Sleep(ctx, delay) // an ended connection needs no response
	return resp
}
