package e2e

import (
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/test/fixture/harness"
)

// setClientQuota removes the quota if value is 0.
func setClientQuota(t *testing.T, b *harness.Broker, client, key string, value float64) {
	t.Helper()
	out, err := b.Admin(t).AlterClientQuotas(harness.Context(t), []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &client}}, Ops: []kadm.AlterClientQuotaOp{{Key: key, Value: value, Remove: value == 0}}}})
	if err != nil || out[0].Err != nil {
		t.Fatal(out, err)
	}
}

type throttleHook struct{ longest atomic.Int64 }

func (h *throttleHook) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	h.longest.Store(max(h.longest.Load(), int64(d)))
}

func TestQuotasThrottle(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	b.CreateTopic(t, "t", 1, nil)
	limited := func(key string, value float64, opts ...kgo.Opt) (*kgo.Client, *throttleHook) {
		setClientQuota(t, b, key, key, value)
		hook := new(throttleHook)
		return b.Client(t, append(opts, kgo.ClientID(key), kgo.WithHooks(hook), kgo.ProducerBatchCompression(kgo.NoCompression()))...), hook
	}
	producer, produced := limited("producer_byte_rate", 1000)
	if err := producer.ProduceSync(harness.Context(t), &kgo.Record{Topic: "t", Value: make([]byte, 500_000)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	reader, fetched := limited("consumer_byte_rate", 1000, kgo.ConsumeTopics("t"))
	if n := reader.PollFetches(harness.Context(t)).NumRecords(); n != 1 {
		t.Errorf("%d records", n)
	}
	for _, hook := range []*throttleHook{produced, fetched} {
		if d := time.Duration(hook.longest.Load()); d.Truncate(time.Second) != 490*time.Second {
			t.Errorf("throttled for %v, want 500 s less the burst", d)
		}
	}
	busy, asked := limited("request_percentage", 0.0001)
	harness.Eventually(t, "requests are throttled", func() bool {
		_, err := kmsg.NewPtrMetadataRequest().RequestWith(harness.Context(t), busy)
		return err == nil && asked.longest.Load() > 0
	})
	b.Produce(t, "t", 0, "other clients are not affected")
	b.Stop(t) // does not wait for the muted connections
}

// A producer with acks=0 gets no throttle time, so only the broker can slow it down.
func TestThrottledConnectionIsMuted(t *testing.T) {
	t.Parallel()
	b := harness.StartBroker(t)
	b.CreateTopic(t, "t", 1, nil)
	setClientQuota(t, b, "blind", "producer_byte_rate", 10_000)
	cl := b.Client(t, kgo.ClientID("blind"), kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	began := time.Now()
	for _, size := range []int{105_000, 1, 1, 1, 1, 1, 1, 1} {
		if err := cl.ProduceSync(harness.Context(t), &kgo.Record{Topic: "t", Value: make([]byte, size)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if b.AwaitEnd(t, "t", 8); time.Since(began) < 500*time.Millisecond {
		t.Error("the connection was not paused")
	}
}

func TestQuotasAreMirrored(t *testing.T) {
	t.Parallel()
	const key = "consumer_byte_rate"
	src, b := harness.StartBroker(t), harness.StartBroker(t, harness.WithSetting("mirror.config.sync.ms", "100"))
	await := func(want ...string) {
		t.Helper()
		harness.Eventually(t, fmt.Sprint("the quotas are ", want), func() bool {
			var got []string
			for e := range b.Image().EntityConfigs() {
				got = append(got, e.Record.Configs[key])
			}
			return slices.Equal(got, want)
		})
	}
	for _, client := range []string{"a", "b", "c"} {
		setClientQuota(t, src, client, key, 1)
	}
	setClientQuota(t, b, "a", key, 9)
	mirrorOf(t, b, mirrorconfig.Spec{Bootstrap: []string{src.Addr}})
	await("9", "1", "1")
	b = b.Restart(t)
	setClientQuota(t, src, "b", key, 2)
	setClientQuota(t, src, "c", key, 0)
	await("9", "2")
}
