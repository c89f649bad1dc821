package e2e

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/test/fixture/harness"
)

// The tests that use these helpers make kfake behave as real brokers do in test/kafka.

// intercept lets respond handle every request of its type; nil leaves one to kfake.
func intercept[R kmsg.Request](k *kfake.Cluster, respond func(R) kmsg.Response) {
	var kind R
	k.ControlKey(kind.Key(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		resp := respond(req.(R))
		return resp, nil, resp != nil
	})
}

// hang keeps the intercepted request, and its connection, waiting until the test ends.
func hang(t *testing.T, k *kfake.Cluster) { k.SleepControl(func() { <-t.Context().Done() }) }

// fetchResponseFor responds for partition 0 of the request's first topic.
func fetchResponseFor(req *kmsg.FetchRequest, code int16, end int64, records []byte) kmsg.Response {
	p := kmsg.NewFetchResponseTopicPartition()
	p.ErrorCode, p.HighWatermark, p.LogStartOffset, p.RecordBatches = code, end, 0, records
	return &kmsg.FetchResponse{Version: req.Version, Topics: []kmsg.FetchResponseTopic{
		{Topic: req.Topics[0].Topic, TopicID: req.Topics[0].TopicID, Partitions: []kmsg.FetchResponseTopicPartition{p}}}}
}

// offsetsResponseFor gives partition 0 of each requested topic its offset in the map.
func offsetsResponseFor(req *kmsg.ListOffsetsRequest, code int16, offsets map[string]int64) kmsg.Response {
	resp := &kmsg.ListOffsetsResponse{Version: req.Version}
	for _, topic := range req.Topics {
		resp.Topics = append(resp.Topics, kmsg.ListOffsetsResponseTopic{Topic: topic.Topic,
			Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: code, Offset: offsets[topic.Topic]}}})
	}
	return resp
}

func epochResponseFor(req *kmsg.OffsetForLeaderEpochRequest, epoch int32, end int64) kmsg.Response {
	return &kmsg.OffsetForLeaderEpochResponse{Version: req.Version, Topics: []kmsg.OffsetForLeaderEpochResponseTopic{
		{Topic: req.Topics[0].Topic, Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{LeaderEpoch: epoch, EndOffset: end}}}}}
}

// awaitReasonText waits until partition 0's reason contains the text, in any state.
func awaitReasonText(t *testing.T, standby *harness.Broker, topic, text string) (p mirrorstatus.PartitionStatus) {
	t.Helper()
	harness.Eventually(t, topic+" reports "+text, func() bool {
		p = statusOf(t, standby, topic, 0)
		return strings.Contains(p.Reason, text)
	})
	return p
}

// truncatedRanges lists the first and the exclusive last offset of each truncation.
func truncatedRanges(standby *harness.Broker) (ranges [][2]int64) {
	for _, e := range standby.Mirrors().Events() {
		if e.Kind == "CUT" {
			ranges = append(ranges, [2]int64{int64(e.From), int64(e.To)})
		}
	}
	return ranges
}
