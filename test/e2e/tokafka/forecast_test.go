package tokafka

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// produceMany writes records with 20 keys in large batches.
func (b *node) produceMany(topic string, n, valueBytes int, codec kgo.CompressionCodec) {
	producer, err := kgo.NewClient(append(b.client.Opts(), kgo.ProducerBatchCompression(codec))...)
	check(b.t, err)
	defer producer.Close()
	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{Topic: topic, Key: fmt.Append(nil, i%20), Value: fmt.Appendf(nil, "%0*d", valueBytes, i)}
	}
	check(b.t, producer.ProduceSync(b.t.Context(), records...).FirstErr())
}

func (b *node) logBytes(topic string) int64 {
	p, _ := b.PartitionByName(topic, 0)
	return p.Log().View().Size
}

func (b *node) alterTopic(topic string, change kadm.AlterConfig) {
	results, err := b.admin.AlterTopicConfigs(b.t.Context(), []kadm.AlterConfig{change}, topic)
	check(b.t, err)
	check(b.t, results[0].Err)
}

func (p *pair) fillKafkasDisk(free int64) {
	const large = 1 << 40
	p.kafka.disk.SetCapacity(large)
	left, err := p.kafka.disk.FreeBytes("/data")
	check(p.t, err)
	p.kafka.disk.SetCapacity(large - left + free)
}

func TestTheForecastOfRetentionIncludesTheDelivery(t *testing.T) {
	for name, c := range map[string]struct {
		codec    kgo.CompressionCodec
		renumber []string
	}{
		"plain":          {codec: kgo.NoCompression()},
		"lz4":            {codec: kgo.Lz4Compression()},
		"lz4 renumbered": {codec: kgo.Lz4Compression(), renumber: []string{"*"}},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				topics := p.mirrorTopics(1)
				topic := topics[0]
				p.failOver()
				for range 30 {
					p.kafka.produceMany(topic, 1000, 20, c.codec)
				}
				p.here.produce(topic, "new")
				limitTo := func(bytes int64) {
					p.here.alterTopic(topic, kadm.AlterConfig{Name: "retention.bytes", Value: new(fmt.Sprint(bytes))})
				}
				limitTo(p.kafka.logBytes(topic) + 1000) // enough for a Kafka that never failed
				request := status.ReturnRequest{Rebuild: topics, Renumber: c.renumber, NoDeliver: true}
				wantText(t, p.preview(request).Message, "before a replay")
				request.NoDeliver = false
				plan := p.preview(request)
				wantText(t, plan.Blockers, "Raise retention.bytes")

				forecast := plan.Difference.Cost.DiskBytes
				limitTo(2 * forecast)
				p.startReturn(request)
				p.awaitEnd(meta.ReturnDone, "")
				if size := p.kafka.logBytes(topic); size > forecast*21/20 || size < forecast*3/4 {
					t.Errorf("Kafka has %d bytes, and the forecast was %d", size, forecast)
				}
			})
		})
	}
}

func TestPostponedCompactionMustFitOnKafkasDisk(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("prices", 1, map[string]string{"cleanup.policy": "compact"})
		p.kafka.produce("prices", "a")
		p.startMirror("prices")
		p.failOver()
		p.here.produceMany("prices", 400, 10_000, kgo.NoCompression())
		p.fillKafkasDisk(3 << 20)
		wantText(t, p.preview(status.ReturnRequest{}).Blockers, "set max.compaction.lag.ms")

		p.here.alterTopic("prices", kadm.AlterConfig{Name: "max.compaction.lag.ms", Value: new("60000")})
		await(t, "the topic is compacted", func() bool {
			time.Sleep(10 * time.Second)
			p.here.produce("prices", "b")
			return p.here.logBytes("prices") < 1<<20
		})
		p.here.alterTopic("prices", kadm.AlterConfig{Name: "max.compaction.lag.ms", Op: kadm.DeleteConfig})
		want := p.here.records("prices")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("prices", want...)
	})
}

func TestARestoredCopyMustFitOnKafkasDisk(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		topics := p.mirrorTopics(1)
		p.kafka.produceMany(topics[0], 200, 10_000, kgo.NoCompression())
		request := status.SourceRestoreRequest{At: p.spoil(topics), Topics: topics, Prefix: "old."}
		p.fillKafkasDisk(1 << 20)
		plan, err := p.here.Mirrors().Returns().ToSource().Preview(t.Context(), mirror, request)
		check(t, err)
		wantText(t, plan.Blockers, "of disk space at Kafka")
	})
}
