//go:build kafka

package kafka_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
)

// Kafka's recovery keeps the later segments if a power loss has left an earlier one ending at a batch boundary.
func TestTheStandbyKeepsRecordsThatKafkaLostInTheMiddleOfItsLog(t *testing.T) {
	ctx := testContext(t, 5*time.Minute)
	kafka := cluster.Start(t, cluster.Options{Brokers: 1})
	cl := client(t, kafka.Bootstrap(), kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite())
	createTopic(ctx, t, cl, "orders", 1, 1, "segment.ms", "60000")
	standby := startStandby(t, kafka.Bootstrap())
	write := func(value string, at time.Time) {
		must.NoError(t, cl.ProduceSync(ctx, &kgo.Record{Value: []byte(value), Timestamp: at}).FirstErr())
	}
	run := func(want int, args ...string) string {
		t.Helper()
		code, out, errOut := standby.tidemark(args...)
		if code != want {
			t.Fatalf("%q exits %d: %s%s", args, code, out, errOut)
		}
		return out
	}
	earlier := time.Now().Add(-time.Hour)
	first := filepath.Join(kafka.Node(1).DataDir(), "orders-0", "00000000000000000000.log")
	write("survives", earlier)
	synced, err := os.Stat(first)
	must.NoError(t, err)
	write("mirrored and lost", earlier)
	standby.waitCaughtUp(time.Minute, ends(ctx, t, cl, "orders"))
	run(0, "mirror", "pause", "standby")
	write("lost", earlier)
	write("in the next segment", time.Now())
	kafka.Kill(1)
	must.NoError(t, os.Truncate(first, synced.Size()))
	kafka.Restart(1)
	run(0, "mirror", "resume", "standby")

	eventually(t, time.Minute, "the status names the records", func() error {
		_, out, _ := standby.tidemark("mirror", "status", "standby", "-o", "json")
		if !strings.Contains(out, "may have lost them") {
			return fmt.Errorf("the status is %s", out)
		}
		return nil
	})
	run(3, "mirror", "check", "standby")
	wantSecond := func(want string) {
		t.Helper()
		reader := client(t, standby.kafka, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"orders": {0: kgo.NewOffset().At(1)}}))
		if got := reader.PollRecords(ctx, 1).Records(); len(got) != 1 || string(got[0].Value) != want {
			t.Fatalf("the second record is %v, want %q", got, want)
		}
	}
	wantSecond("mirrored and lost")
	run(0, "mirror", "refetch", "standby", "--compacted", "--topic", "orders")
	run(0, "mirror", "wait", "standby")
	wantSecond("in the next segment")
}
