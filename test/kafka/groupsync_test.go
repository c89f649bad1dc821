//go:build kafka

package kafka_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/streams"
)

// awaitDescribed waits until `mirror describe` contains a text.
func (n *node) awaitDescribed(text string) {
	n.t.Helper()
	eventually(n.t, time.Minute, "mirror describe reports "+text, func() error {
		if _, out, _ := n.tidemark("mirror", "describe", "standby", "-o", "json"); !strings.Contains(out, text) {
			return fmt.Errorf("it reports %s", out)
		}
		return nil
	})
}

// createWords creates the topic "words" with n records, waiting out the deletion of an earlier one.
func createWords(ctx context.Context, t *testing.T, bootstrap string, n int) {
	t.Helper()
	cl := client(t, bootstrap)
	eventually(t, time.Minute, "the topic is created", func() error {
		_, err := kadm.NewClient(cl).CreateTopic(ctx, 1, 1, nil, "words")
		return err
	})
	for i := range n {
		must.NoError(t, cl.ProduceSync(ctx, &kgo.Record{Topic: "words", Value: fmt.Append(nil, "w", i%7)}).FirstErr())
	}
}

func TestVersionsOffsetsStayWithTheirLog(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		ctx := testContext(t, 2*time.Minute)
		kafka := cluster.Start(t, cluster.Options{Version: v})
		fill := func(records int, offset int64) {
			createWords(ctx, t, kafka.Bootstrap(), records)
			var offsets kadm.Offsets
			offsets.AddOffset("words", 0, offset, -1)
			adm := kadm.NewClient(client(t, kafka.Bootstrap()))
			eventually(t, time.Minute, "the group commits", func() error { return adm.CommitAllOffsets(ctx, "app", offsets) })
		}
		fill(20, 20)
		standby := startStandby(t, kafka.Bootstrap(), "--set", "mirror.group.sync.ms=100")
		standby.awaitDescribed("a consistent failover covers consumer offsets")
		standby.awaitGroup(ctx, t, "app", 20)
		if _, err := kadm.NewClient(client(t, kafka.Bootstrap())).DeleteTopic(ctx, "words"); err != nil {
			t.Fatal(err)
		}
		if v == cluster.V21 { // without topic ids, the standby has to see the deletion
			standby.reasonOf(time.Minute, "words", "FAILED")
		}
		fill(50, 4)
		if v != cluster.V21 { // the new topic replaces the old copy, and gets its own offsets
			standby.awaitGroup(ctx, t, "app", 4)
			standby.waitCaughtUp(time.Minute, ends(ctx, t, client(t, kafka.Bootstrap()), "words"))
			return
		}
		standby.reasonOf(time.Minute, "words", "FAILED")
		standby.awaitDescribed("may no longer be the mirrored one: words-0")
		if at := committedTotal(ctx, t, standby.kafka, "app"); at != 20 {
			t.Errorf("the group is at %d in the copy of the old topic, want 20", at)
		}
	})
}

func (n *node) awaitGroup(ctx context.Context, t *testing.T, group string, offset int64) {
	t.Helper()
	adm := kadm.NewClient(client(t, n.kafka))
	eventually(t, time.Minute, "the group's offset is copied", func() error {
		offsets, err := adm.FetchOffsets(ctx, group)
		if o, _ := offsets.Lookup("words", 0); err == nil && o.At != offset {
			err = fmt.Errorf("it is %d, want %d", o.At, offset)
		}
		return err
	})
}

// An application on the streams protocol continues on the classic one after a switchover.
func TestStreamsGroupOffsetsAreCopied(t *testing.T) {
	ctx := testContext(t, 3*time.Minute)
	kafka := cluster.Start(t, cluster.Options{Props: map[string]string{"group.streams.initial.rebalance.delay.ms": "0",
		"group.streams.min.heartbeat.interval.ms": "500", "group.streams.heartbeat.interval.ms": "500"}})
	createWords(ctx, t, kafka.Bootstrap(), 50)
	createTopic(ctx, t, client(t, kafka.Bootstrap()), "counts", 1, 1)
	app := streams.Count{ID: "count", Input: "words", Output: "counts"}
	kill := app.Start(t, kafka.Bootstrap(), "group.protocol=streams")
	app.RequireExact(ctx, t, kafka.Bootstrap())
	kill()
	must.NoError(t, kclient.AbortTransactions(ctx, kafka.Bootstrap())) // the kill may have interrupted a commit
	standby := startStandby(t, kafka.Bootstrap())
	standby.awaitGroup(ctx, t, "count", 50)
	if code, _, said := standby.tidemark("mirror", "switchover", "standby", "--yes", "--settle", "500ms"); code != 0 {
		t.Fatalf("switchover: exit %d\n%s", code, said)
	}
	kafka.KillAll()
	if err := client(t, standby.kafka).ProduceSync(ctx, &kgo.Record{Topic: "words", Value: []byte("w0")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	app.Start(t, standby.kafka)
	app.RequireExact(ctx, t, standby.kafka)
}
