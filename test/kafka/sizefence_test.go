//go:build kafka

package kafka_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// TestSwitchoverFence switches over from a Kafka without an authorizer, at which nobody stops the producers.
func TestSwitchoverFence(t *testing.T) {
	kafka := cluster.Start(t, cluster.Options{})
	r := newRoundTrip(t, kafka.Bootstrap(), 1, "mirror.config.sync.ms=200")
	own := []string{"compression.type=lz4", "max.message.bytes=2000000"}
	createTopic(r.ctx, t, client(t, r.kafka), "orders", 1, 1, "compression.type", "lz4", "max.message.bytes", "2000000")
	createTopic(r.ctx, t, client(t, r.kafka), "events", 1, 1)
	topics := []string{"events", "orders"}
	job := client(t, r.kafka)
	must.NoError(t, job.ProduceSync(r.ctx, &kgo.Record{Topic: "orders", Value: []byte("before")}).FirstErr())
	r.mirror("create", "--source", r.kafka)
	r.awaitStandby(r.kafka, topics...)

	r.expect(1, "the fence was removed", "mirror", "switchover", "standby", "--yes", "--settle", "1h", "--timeout", "1s")
	r.requireSettings("orders", own...)
	r.requireSettings("events")

	open := client(t, r.kafka, kgo.TransactionalID("billing"))
	must.NoError(t, open.BeginTransaction(),
		open.ProduceSync(r.ctx, &kgo.Record{Topic: "events", Value: []byte("committed behind the fence")}).FirstErr())
	exited := make(chan string, 1)
	go func() {
		code, out, said := r.nodes[0].tidemark("mirror", "switchover", "standby", "--yes")
		exited <- fmt.Sprint(code, " ", out, said)
	}()
	r.awaitFenced("events")
	must.NoError(t, open.EndTransaction(r.ctx, kgo.TryCommit))
	if result := <-exited; !strings.HasPrefix(result, "0 ") {
		t.Fatalf("the switchover exits %s", result)
	}
	late := &kgo.Record{Topic: "orders", Value: []byte("late")}
	if err := job.ProduceSync(r.ctx, late).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
		t.Errorf("the job's next write: %v", err)
	}
	r.requireFenced(topics...)
	r.requireEqual(r.read(r.kafka, topics...), r.read(r.here, topics...))

	for _, topic := range topics {
		r.write(r.here, topic, 0, 20, strings.Repeat("x", 1000))
	}
	r.goBack(0, "", "--copy-only")
	r.goBack(0, "", "--abort")
	r.awaitFenced(topics...)
	want := r.read(r.here, topics...)
	r.goBack(0, "Kafka is the primary")
	r.requireEqual(want, r.read(r.kafka, topics...))
	r.requireSettings("orders", own...)
	r.requireSettings("events")
	r.write(r.kafka, "events", 0, 1, "after the return")
}

// checkFenced tries an empty record, which is the smallest batch, with each codec.
func (r *roundTrip) checkFenced(topic string) error {
	for _, codec := range []kgo.CompressionCodec{
		kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression(),
	} {
		producer := client(r.t, r.kafka, kgo.ProducerBatchCompression(codec), kgo.DisableIdempotentWrite())
		err := producer.ProduceSync(r.ctx, &kgo.Record{Topic: topic}).FirstErr()
		producer.Close()
		if !errors.Is(err, kerr.MessageTooLarge) {
			return fmt.Errorf("an empty record for %s has the outcome %v", topic, err)
		}
	}
	return nil
}

func (r *roundTrip) requireFenced(topics ...string) {
	r.t.Helper()
	for _, topic := range topics {
		must.NoError(r.t, r.checkFenced(topic))
	}
}

// awaitFenced waits for the size limit without writing.
func (r *roundTrip) awaitFenced(topics ...string) {
	r.t.Helper()
	admin := r.admin(r.kafka)
	eventually(r.t, time.Minute, "Kafka has the size limit", func() error {
		described, err := admin.DescribeTopicConfigs(r.ctx, topics...)
		for _, topic := range described {
			isLimit := func(c kadm.Config) bool { return c.Key == "max.message.bytes" && c.MaybeValue() == "78" }
			if !slices.ContainsFunc(topic.Configs, isLimit) {
				return fmt.Errorf("%s has none", topic.Name)
			}
		}
		return err
	})
}
