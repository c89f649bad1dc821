package e2e

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli"
	"tidemark/internal/operator/console"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// terminal returns a function that runs a command against a node and types a line at its prompt.
func terminal(t *testing.T, node *harness.Broker) func(code int, typed string, args ...string) string {
	ln, err := console.Listen("127.0.0.1:0")
	must.NoError(t, err)
	server, err := console.Serve(ln, console.NodeOf(node.Broker), console.Access{}, harness.Logger(t))
	must.NoError(t, err)
	t.Cleanup(func() { _ = server.Close(context.Background()) })
	return func(code int, typed string, args ...string) string {
		t.Helper()
		var out bytes.Buffer
		streams := cli.Streams{In: strings.NewReader(typed + "\n"), Out: &out, Err: &out, InTerminal: typed != "", Version: "test"}
		if got := cli.Main(append(args, "--api", "http://"+server.Addr()), streams); got != code {
			t.Fatalf("%v exits %d, want %d:\n%s", args, got, code, &out)
		}
		return out.String()
	}
}

func requireText(t *testing.T, output string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(strings.Join(strings.Fields(output), " "), text) { // long lines are wrapped
			t.Errorf("no %q in:\n%s", text, output)
		}
	}
}

// requireOneLoss checks that the source's tail is the only loss on a screen, and returns the screen.
func requireOneLoss(t *testing.T, output string) string {
	t.Helper()
	if n := strings.Count(output, "LOSS:"); n != 1 {
		t.Errorf("%d lines of LOSS in:\n%s", n, output)
	}
	return output
}

func TestFailoverIsConsistentByDefaultAfterRestart(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	laggingOutput(t, standby).Stop(t)
	harness.Eventually(t, "a crash would not forget the group", func() bool {
		saved, _ := os.ReadFile(filepath.Join(standby.Dir, "transactions", "m.history"))
		return bytes.Contains(saved, []byte("copier"))
	})
	standby = standby.Restart(t)
	awaitSyncNote(t, standby, "transactions", "commit in transactions: copier")
	run := terminal(t, standby)
	requireText(t, run(3, "", "mirror", "check", "m"), "commit in transactions: copier")
	requireText(t, run(0, "", "mirror", "failover", "m", "--dry-run"), "will be set to the consistent point: copier")
	requireText(t, run(1, "no", "mirror", "failover", "m", "--no-consistent"), "partly committed", "skip records: copier")
	requireText(t, run(1, "no", "mirror", "failover", "m"), "This is a consistent failover")
	requireOneLoss(t, run(0, "", "mirror", "failover", "m", "--dry-run"))
	requireText(t, requireOneLoss(t, run(0, "", "mirror", "failover", "m", "--yes")), "were set to the consistent point: copier")
	requireOffsetsMatchOutput(t, standby)
}

// No group shows these transactions, and no node has copied one since it started.
func TestDefaultFailoverFindsTransactionsOnRestartedNodes(t *testing.T) {
	t.Parallel()
	source := newTxnSource(t, 3)
	source.CreateTopic(t, "plain", 1, nil)
	source.halfMirrored(t)
	c := harness.StartCluster(t, 3, append(slices.Clone(quick), fewOffsets)...)
	mirrorOf(t, c.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{source.Addr}, Settings: quickSamples})
	awaitPlannedCuts(t, c.Nodes[1], 0, 5, 5, 5)
	for id := range c.Nodes {
		c.Nodes[id].Stop(t)
		c.Restart(t, id)
	}
	awaitPlannedCuts(t, c.Nodes[1], 0, 5, 5, 5)
	node, ctx := c.Nodes[2], harness.Context(t)
	for _, topic := range []string{"plain", "tx"} {
		_, err := node.Mirrors().Failover(ctx, "m", []string{topic})
		must.NoError(t, err)
		made := node.RecordOf(topic, 0).Promotions
		if len(made) != 1 || made[0].Consistent != (topic == "tx") {
			t.Errorf("the promotions of %s are %+v", topic, made)
		}
	}
	if end := node.RecordOf("tx", 0).Promotions[0].LogEnd; end != 5 {
		t.Errorf("the partly committed transaction was kept: tx-0 ends at %d", end)
	}
}

func TestConsistentIsRejectedAfterPlainFailover(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	laggingOutput(t, standby).Stop(t)
	run := terminal(t, standby)
	requireText(t, run(3, "", "mirror", "failover", "m", "--no-consistent", "--yes"), "Groups at risk: copier")
	setBack := committed(t, standby.Admin(t), "copier", "in", 0)
	run(3, "", "mirror", "failover", "m", "--yes") // a repetition continues the failover as it began
	for _, flags := range [][]string{{"--yes"}, {"--dry-run"}, {"--yes", "--topic", "in"}} {
		requireText(t, run(1, "", append([]string{"mirror", "failover", "m", "--consistent"}, flags...)...),
			"already been failed over without a consistent point")
	}
	if at := committed(t, standby.Admin(t), "copier", "in", 0); at != setBack || at == 100 {
		t.Errorf("the plain failover left the group at %d, and it is now at %d", setBack, at)
	}
}

func TestConsistentFailoversOfSingleTopicsCanBeRepeated(t *testing.T) {
	t.Parallel()
	source, standby := harness.StartBroker(t), startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	for _, topic := range []string{"a", "b", "plain", "rest"} {
		source.CreateTopic(t, topic, 1, nil)
		awaitEnd(t, standby, topic, 0, 0)
	}
	ctx, m := harness.Context(t), standby.Mirrors()
	if _, err := m.Failover(ctx, "m", []string{"plain"}); err != nil {
		t.Fatal(err)
	}
	if _, err := m.FailoverConsistent(ctx, "m", []string{"plain"}, ""); !errors.Is(err, mirrorstatus.ErrState) {
		t.Errorf("after a plain failover of the topic: %v", err)
	}
	for _, topics := range [][]string{{"a"}, {"b"}, {"a"}, nil, nil, {"b"}} {
		if _, err := m.FailoverConsistent(ctx, "m", topics, ""); err != nil {
			t.Errorf("%v: %v", topics, err)
		}
	}
}

func TestConsistentFailoverWaitsForAnElection(t *testing.T) {
	t.Parallel()
	source := harness.StartBroker(t)
	source.CreateTopic(t, "t", 1, nil)
	source.Produce(t, "t", 0, "x")
	c := harness.StartCluster(t, 3, append(slices.Clone(quick), harness.WithSetting("mirror.replication.factor", "1"))...)
	mirrorOf(t, c.Nodes[1], mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	for _, b := range c.Nodes {
		harness.Eventually(t, "the topic has a leader", func() bool { rec := b.RecordOf("t", 0); return rec != nil && rec.Leader > 0 })
	}
	leader := c.Record("t", 0).Leader
	awaitEnd(t, c.Nodes[leader], "t", 0, 1)
	other := c.Nodes[leader%3+1]
	c.Nodes[leader].Stop(t)
	done := make(chan error, 1)
	go func() {
		_, err := other.Mirrors().FailoverConsistent(harness.Context(t), "m", nil, "")
		done <- err
	}()
	c.Restart(t, leader)
	if err, _ := harness.Receive(t, "the failover ends", done); err != nil || !other.RecordOf("t", 0).Writable {
		t.Fatalf("the partition is not writable: %v", err)
	}
}

// kfake serves groups without a __consumer_offsets topic, as some managed services do.
func TestHiddenOffsetsTopicIsNotCovered(t *testing.T) {
	t.Parallel()
	k, c := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	produceTo(t, c, "t", 0, "x")
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs(), Settings: quickSamples})
	awaitEnd(t, standby, "t", 0, 1)
	awaitNote(t, standby, verdict.Pass, "covers consumer offsets")
	commit(t, kadm.NewClient(c), "app", "t", 1)
	awaitNote(t, standby, verdict.Warn, "not covered by a consistent failover: the source has committed offsets but hides")
	k.Close()
	st, err := standby.Restart(t).Mirrors().FailoverConsistent(harness.Context(t), "m", nil, "")
	must.NoError(t, err)
	requireMessage(t, st, "Consumer offsets are not covered")
}
