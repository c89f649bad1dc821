package e2e

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// crashCluster is three real processes with embedded metadata.
type crashCluster []*harness.Process

func startCrashCluster(t *testing.T) (c crashCluster) {
	t.Helper()
	var first *harness.Process
	for id := 1; id <= 3; id++ {
		c = append(c, harness.NewProcess(t, id, first, "min.insync.replicas=2", "default.replication.factor=3", "offsets.topic.num.partitions=3"))
		c[id-1:].start(t)
		first = c[0]
	}
	return c
}

// start starts the nodes concurrently, because each waits for the metadata quorum.
func (c crashCluster) start(t *testing.T) {
	t.Helper()
	var work sync.WaitGroup
	for _, p := range c {
		work.Go(func() {
			if err := p.Start(harness.Program{Name: "test", Levels: meta.SupportedFeatures()[meta.FeatureMetadata]}); err != nil {
				t.Error(err)
			}
		})
	}
	if work.Wait(); t.Failed() {
		t.FailNow()
	}
}

func (c crashCluster) kill() {
	for _, p := range c {
		p.Kill()
	}
}

// awaitOutput repeats a command until it succeeds and prints want.
func (c crashCluster) awaitOutput(t *testing.T, want string, args ...string) {
	t.Helper()
	await.NoError(t, harness.Patience, want, func() error {
		if code, out := c[0].Command(harness.WithAddresses(args, "--bootstrap", c[0].Addr)...); code != 0 || !strings.Contains(out, want) {
			return fmt.Errorf("%v: exit %d: %s", args, code, out)
		}
		return nil
	})
}

func (c crashCluster) awaitInSync(t *testing.T) {
	t.Helper()
	harness.Eventually(t, "three in-sync replicas", func() bool {
		admin := c[0].Admin()
		defer admin.Close()
		topics, err := admin.ListTopics(t.Context(), "t")
		p := topics["t"].Partitions[0]
		return err == nil && p.Leader > 0 && len(p.ISR) == 3
	})
}

// appendAndVerify writes more records with acks=all, and reads everything back.
func (c crashCluster) appendAndVerify(t *testing.T, before []string) []string {
	t.Helper()
	client := c[0].Client(kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"))
	defer client.Close()
	ctx, more := harness.Context(t), harness.Values(fmt.Sprint(len(before), "-"), 20)
	for _, value := range more {
		must.NoError(t, client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr())
	}
	want := slices.Concat(before, more)
	got := kclient.Values(kclient.Poll(ctx, t, client, len(want)))
	if !slices.Equal(got, want) {
		t.Fatalf("read %v, want %v", got, want)
	}
	return want
}

func (c crashCluster) wantOfflineGauge(t *testing.T, want int) {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + c[0].HTTP + "/metrics")
	must.NoError(t, err)
	defer resp.Body.Close()
	if text, err := io.ReadAll(resp.Body); err != nil || !strings.Contains(string(text), fmt.Sprintf("offlinepartitionscount %d\n", want)) {
		t.Errorf("the offline partitions gauge is not %d (%v)", want, err)
	}
}

func TestClusterRecoversAfterKillOfAllNodes(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	c := startCrashCluster(t)
	c.awaitOutput(t, "created", "topic", "create", "t", "-p", "1", "-r", "3")
	values := c.appendAndVerify(t, nil)
	c.kill()
	c.start(t)
	c.awaitOutput(t, "LEADER_RECOVERED", "events")
	values = c.appendAndVerify(t, values)
	c.awaitInSync(t)

	c.kill()
	c[:2].start(t)
	c.awaitOutput(t, "waiting for brokers [3]", "events", "--kind", "PARTITIONS_OFFLINE")
	c.awaitOutput(t, "tidemark cluster elect", "cluster", "status")
	c.awaitOutput(t, "tidemark cluster elect", "topic", "describe", "t")
	c.awaitOutput(t, "waiting for brokers [3]", "cluster", "elect", "--dry-run")
	for _, bad := range []string{"", "-y --topic=", "-y --topic=u", "-y --partition=0", "-y --topic=t --partition=1"} {
		if code, out := c[0].Command(strings.Fields("cluster elect " + bad)...); code == 0 {
			t.Errorf("cluster elect %s: %s", bad, out)
		}
	}
	c.wantOfflineGauge(t, 1)
	c.awaitOutput(t, "elected", "cluster", "elect", "--yes")
	c.wantOfflineGauge(t, 0)
	c.appendAndVerify(t, values)
	c.awaitOutput(t, "UNCLEAN_ELECTION", "events")
}

func TestStandbyRecoversAfterKillOfAllNodes(t *testing.T) {
	t.Parallel()
	source, c := harness.StartBroker(t), startCrashCluster(t)
	values := harness.Values("source-", 40)
	source.CreateTopic(t, "t", 1, nil)
	source.Produce(t, "t", 0, values[:20]...)
	c.awaitOutput(t, "", "mirror", "create", "m", "--source", source.KafkaAddr(), "-c", "mirror.replication.factor=3")
	c.awaitOutput(t, `"end": 20`, "topic", "describe", "t", "-o", "json")
	c.awaitInSync(t)
	c.kill()
	source.Produce(t, "t", 0, values[20:]...)
	c.start(t)
	c.awaitOutput(t, `"end": 40`, "topic", "describe", "t", "-o", "json")

	source.Stop(t)
	c.kill()
	c.start(t)
	c.awaitOutput(t, "writable", "mirror", "failover", "m", "--yes")
	c.appendAndVerify(t, values)
}
