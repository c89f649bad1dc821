//go:build kafka

package kafka_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/protocol/source"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/relay"
)

// TestLateWrite shows that a broker passes a request to its controller after the client has gone, and that the write
// counts as open until then.
func TestLateWrite(t *testing.T) {
	const controller, key = 100, "retention.ms"
	kafka := cluster.Start(t, cluster.Options{ControllerProps: map[string]string{"broker.session.timeout.ms": "60000"}})
	ctx, broker := testContext(t, 3*time.Minute), kafka.Bootstrap()
	_, err := kclient.Admin(t, broker).CreateTopic(ctx, 1, 1, nil, "orders")
	must.NoError(t, err)
	link := relay.Start(t)
	link.Point(broker)
	cfg, err := source.NewConfig([]string{broker}, map[string]string{"tidemark.address.map": broker + "=" + link.Addr()})
	must.NoError(t, err)
	var writes source.OpenWrites
	defer writes.Close()
	reader := source.Writer{Client: source.Open(cfg, source.Options{})}
	defer reader.Close()

	for i, fault := range []func(){func() {}, func() { link.Point(broker) }} { // the second closes the connection
		value := fmt.Sprint(1000_000 + i)
		w := source.NewWriter(source.Open(cfg, source.Options{}), &writes)
		_, err := w.Metadata(ctx, []string{})
		must.NoError(t, err)
		kafka.Signal(controller, syscall.SIGSTOP, false)
		brief, cancel := context.WithTimeout(ctx, time.Second)
		if w.AlterConfigs(brief, source.ConfigValues{"orders": {key: &value}}, false) == nil {
			t.Fatal("a frozen controller has responded")
		}
		cancel()
		w.Close()
		fault()
		for began := time.Now(); time.Since(began) < 5*time.Second; <-time.After(100 * time.Millisecond) {
			if len(writes.Brokers(source.WriteFilter{})) == 0 {
				t.Fatalf("write %d counts as ended while the controller is frozen", i)
			}
		}
		kafka.Signal(controller, syscall.SIGCONT, false)
		eventually(t, 30*time.Second, "the write has ended", func() error {
			if open := writes.Brokers(source.WriteFilter{}); len(open) > 0 {
				return fmt.Errorf("it is open at %v", open)
			}
			return nil
		})
		_, err = reader.Metadata(ctx, []string{})
		must.NoError(t, err)
		got, err := reader.ConfigsAt(ctx, 1, source.ConfigValues{"orders": {key: nil}})
		must.NoError(t, err)
		if now := got["orders"][key]; now == nil || *now != value {
			t.Errorf("write %d counts as ended before it has taken effect", i)
		}
	}
}

func TestLateWriteAtAStoppedBroker(t *testing.T) {
	kafka := cluster.Start(t, cluster.Options{Brokers: 2})
	ctx := testContext(t, 3*time.Minute)
	cfg, err := source.NewConfig(strings.Split(kafka.Bootstrap(), ","), nil)
	must.NoError(t, err)
	var writes source.OpenWrites
	defer writes.Close()
	w := source.NewWriter(source.Open(cfg, source.Options{}), &writes)
	defer w.Close()
	const key = "log.cleaner.backoff.ms"
	eventually(t, time.Minute, "broker 2 is connected", func() error {
		_, err := w.Metadata(ctx, []string{})
		return cmp.Or(err, w.RemoveBrokerConfig(ctx, 2, key, true))
	})
	kafka.Signal(2, syscall.SIGSTOP, false)
	brief, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if w.RemoveBrokerConfig(brief, 2, key, false) == nil || len(writes.Brokers(source.WriteFilter{})) == 0 {
		t.Fatal("a write to a frozen broker is not open")
	}
	kafka.Signal(2, syscall.SIGKILL, true)
	cutover, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	must.NoError(t, writes.AwaitOrphans(cutover, ""))
}
