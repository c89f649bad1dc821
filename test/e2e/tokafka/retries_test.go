package tokafka

import (
	"bytes"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
)

// batchOf returns a producer's batch of records without keys. from is nil unless the producer is idempotent.
func batchOf(t *testing.T, from *batch.Producer, values ...string) []byte {
	b := batch.NewBuilder(batch.BuilderOptions{LeaderEpoch: types.NoLeaderEpoch, Producer: from})
	for _, value := range values {
		b.Append(types.Millis(time.Now().Truncate(time.Hour).UnixMilli()), nil, []byte(value))
	}
	raw, err := b.Build()
	check(t, err)
	return raw
}

// send produces a batch, and repeats it after a timeout as a client does.
func (b *node) send(topic string, raw []byte) {
	b.t.Helper()
	stored, _ := b.Image().TopicByName(topic)
	await(b.t, "the batch is acknowledged", func() bool {
		request := kmsg.NewPtrProduceRequest()
		request.Topics = []kmsg.ProduceRequestTopic{{
			Topic: topic, TopicID: stored.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: bytes.Clone(raw)}},
		}}
		response, err := request.RequestWith(b.t.Context(), b.client.SeedBrokers()[0])
		check(b.t, err)
		code := response.Topics[0].Partitions[0].ErrorCode
		if code != kerr.RequestTimedOut.Code {
			check(b.t, kerr.ErrorForCode(code))
		}
		return code == 0
	})
}

func (p *pair) failOverOrders(timestampType string) {
	p.kafka.createTopic("orders", 1, map[string]string{"retention.ms": "604800000", "message.timestamp.type": timestampType})
	p.startMirror("orders")
	p.failOver()
}

func TestARetryIsKnownByItsProducersNumbers(t *testing.T) {
	t.Parallel()
	for _, timestampType := range []string{"CreateTime", "LogAppendTime"} {
		for name, isDelivered := range map[string]bool{"delivered": true, "replayed": false} {
			t.Run(timestampType+", "+name, func(t *testing.T) {
				inBubble(t, layout{}, func(t *testing.T, p *pair) {
					p.failOverOrders(timestampType)
					retried := batchOf(t, &batch.Producer{ID: 7, BaseSequence: 2}, "retried")
					p.kafka.send("orders", batchOf(t, &batch.Producer{ID: 7}, "equal", "tail"))
					p.kafka.send("orders", retried)
					p.here.send("orders", batchOf(t, &batch.Producer{ID: 8}, "equal"))
					time.Sleep(time.Second)
					p.here.send("orders", retried)
					p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: !isDelivered})
					if isDelivered {
						p.wantNothingOwed()
					} else {
						p.replayLeft("orders")
					}
					p.kafka.wantRecords("orders", "equal", "retried", "equal", "tail")
				})
			})
		}
	}
}

func TestARecordThatMayBeRetriedWaits(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ before, after *batch.Producer }{
		"no producer id": {},
		"a bumped epoch": {&batch.Producer{ID: 7}, &batch.Producer{ID: 7, Epoch: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				p.failOverOrders("CreateTime")
				p.kafka.send("orders", batchOf(t, c.before, "equal", "tail"))
				p.here.send("orders", batchOf(t, c.after, "equal"))
				p.returnAsRecommended(status.ReturnRequest{Rebuild: []string{"orders"}})
				p.wantTable("orders 1 1 not-delivered")
				p.replayLeft("orders")
				p.kafka.wantRecords("orders", "equal", "tail")
			})
		})
	}
}

func TestARetryDuringTheCopyIsNotReplayed(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.failOverOrders("LogAppendTime")
		retried := batchOf(t, &batch.Producer{ID: 7}, "retried")
		p.kafka.send("orders", retried)
		p.kafka.send("orders", batchOf(t, &batch.Producer{ID: 8}, "tail"))
		p.startReturn(status.ReturnRequest{Rebuild: []string{"orders"}, NoDeliver: true, CopyOnly: true})
		await(t, "the copy has caught up", func() bool { return p.operation().Phase == meta.ReturnVerifying })
		p.here.send("orders", retried)
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.here.stop()
		p.here.start()
		p.kafka.deleteRecords("orders", 1) // only the stored verdict still shows the retry
		p.replayLeft("orders")
		p.kafka.wantRecords("orders", "tail")
	})
}

func TestATailWaitsAtKafkaIfItsRetryMayHaveExpiredHere(t *testing.T) {
	l := layout{
		here:  map[string]string{"log.retention.check.interval.ms": "1000"},
		kafka: map[string]string{"log.retention.check.interval.ms": "86400000"},
	}
	inBubble(t, l, func(t *testing.T, p *pair) {
		p.failOverOrders("CreateTime")
		p.kafka.send("orders", batchOf(t, &batch.Producer{ID: 7}, "first", "second"))
		p.here.produceAt("orders", "backfilled", time.Now().AddDate(0, 0, -30))
		await(t, "retention deletes the old record", func() bool {
			start, _ := p.here.bounds("orders")
			return start > 0
		})
		p.here.produce("orders", "new")
		orders := []string{"orders"}
		p.returnAsRecommended(status.ReturnRequest{Rebuild: orders, Renumber: orders, NoDeliver: true})
		if out := p.replayLeft("orders"); out.Unchecked != 2 {
			t.Errorf("the replay has not left both records waiting: %+v", out.Result)
		}
		p.kafka.wantRecords("orders", "new")
	})
}
