//go:build deploy

package deploy_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/must"
)

const rollingPartitions = 3

// TestRollingUpdate replaces the pods as the StatefulSet controller would if it ignored
// minReadySeconds, under acks=all writes. Each restarted node is held out of its ISRs by a
// replication throttle, during which /readyz passes and the chart's probe and hook must not.
func TestRollingUpdate(t *testing.T) {
	r := newRelease(t)
	r.apply("")
	r.startAll()
	r.pods[0].Run("topic", "create", "orders", "-p", fmt.Sprint(rollingPartitions), "-c", "follower.replication.throttled.replicas=*")
	client := newClient(t, r.pods[0].Addr)
	stopWriting := r.writeContinuously()
	r.apply("config: {log.retention.hours: 100, replica.fetch.max.bytes: 262144}\n")
	for i := len(r.pods) - 1; i >= 0; i-- {
		if r.pods[i].Running() {
			must.NoError(t, r.terminate(i))
		}
		throttle(t, client, "1000")
		for n := range 24 {
			must.NoError(t, client.ProduceSync(t.Context(),
				&kgo.Record{Topic: "orders", Partition: int32(n % rollingPartitions),
					Value: make([]byte, 500_000)}).FirstErr())
		}
		r.pods[i].StartReady()
		next := (i + 2) % len(r.pods)
		if r.ready(i) == nil || r.get(next, httpGet{"/stopz", "HTTP"}) == nil {
			t.Fatalf("pod %d is behind, yet its probe passes or pod %d may stop", i, next)
		}
		// Some Kubernetes versions delete the next pod without waiting. Its hook must do the waiting.
		early := make(chan error, 1)
		if i == 1 {
			go func() { early <- r.terminate(next) }()
			for n := range 100 {
				must.NoError(t, client.ProduceSync(t.Context(),
					&kgo.Record{Topic: "orders", Partition: int32(n % rollingPartitions)}).FirstErr())
			}
			if err := r.ready(next); err != nil || r.ready(i) == nil {
				t.Fatalf("pod %d must keep serving while pod %d is behind: %v", next, i, err)
			}
		} else {
			early <- nil
		}
		throttle(t, client, "1000000000")
		r.awaitReady(i)
		must.NoError(t, <-early)
	}
	written := stopWriting()
	reader := newClient(t, r.pods[0].Addr, kgo.ConsumeTopics("orders"))
	await.True(t, "every acknowledged record is read", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		reader.PollFetches(ctx).EachRecord(func(record *kgo.Record) { delete(written, string(record.Key)) })
		return len(written) == 0
	})
}

func throttle(t *testing.T, client *kgo.Client, bytesPerSecond string) {
	t.Helper()
	await.NoError(t, patience, "the throttle is set", func() error {
		results, err := kadm.NewClient(client).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "follower.replication.throttled.rate", Value: &bytesPerSecond}})
		if err != nil {
			return err
		}
		return results[0].Err
	})
}

// writeContinuously writes with acks=all until stop, which returns the acknowledged keys. The client
// retries a rejected write by itself, so rejections are found in its log.
func (r *release) writeContinuously() (stop func() map[string]bool) {
	client := newClient(r.t, r.pods[0].Addr, kgo.WithLogger(rejections{r.t}), kgo.ProducerLinger(5*time.Millisecond))
	ctx, cancel := context.WithCancel(r.t.Context())
	written := map[string]bool{}
	var writing sync.WaitGroup
	writing.Go(func() {
		for n := 0; ctx.Err() == nil; n++ {
			record := &kgo.Record{Topic: "orders", Partition: int32(n % rollingPartitions), Key: fmt.Append(nil, n)}
			if err := client.ProduceSync(ctx, record).FirstErr(); err == nil {
				written[string(record.Key)] = true
			} else if ctx.Err() == nil {
				r.t.Errorf("a write failed: %v", err)
			}
		}
	})
	r.t.Cleanup(func() { cancel(); client.Close(); writing.Wait() })
	return func() map[string]bool {
		cancel()
		if writing.Wait(); len(written) == 0 {
			r.t.Error("nothing was written")
		}
		r.t.Logf("%d writes were acknowledged", len(written))
		return written
	}
}

// rejections fails the test when a broker reports too few in-sync replicas.
type rejections struct{ t *testing.T }

func (rejections) Level() kgo.LogLevel { return kgo.LogLevelDebug }

func (l rejections) Log(_ kgo.LogLevel, message string, details ...any) {
	if text := fmt.Sprint(details...); strings.Contains(text, "NOT_ENOUGH_REPLICAS") {
		l.t.Errorf("acks=all writes stopped: %s %s", message, text)
	}
}
