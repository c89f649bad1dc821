//go:build kafka

package kafka_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/operator/compare"
	"tidemark/internal/operator/console"
	"tidemark/internal/operator/convert"
	"tidemark/internal/storage/archive"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
)

// TestConvertThreeNodes converts a secured cluster while a transactional producer writes without a pause.
func TestConvertThreeNodes(t *testing.T) {
	tier.Long(t)
	c := newConversion(t, 3, true, "min.insync.replicas=2")
	cl := c.client()
	createTopic(c.ctx, t, cl, "numbers", 3, 3, "unclean.leader.election.enable", "true")
	createTopic(c.ctx, t, cl, "output", 1, 3)
	createTopic(c.ctx, t, cl, "queue", 2, 3)
	c.write(cl, "queue", 0, 10)
	readFromEarliest(c.ctx, t, cl, "workers")
	c.share(c.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("queue")), 10, acceptAll)
	open := c.openTransaction()
	acknowledged, stop := c.count()
	await.Within(t, leastPatience, "the producer writes", func() bool { return acknowledged.Load() > 50 })

	nodes := c.convert()
	files, before := c.hashes(""), acknowledged.Load()
	kafka := c.startKafka(nodes)
	await.Within(t, leastPatience, "the producer continues", func() bool { return acknowledged.Load() > before+50 })
	c.commitTransaction(open, cl)
	c.write(cl, "queue", 0, 1)
	got := c.share(c.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("queue")), 1, acceptAll)
	if !slices.Equal(got, []string{"10#1"}) {
		t.Errorf("the share group got %v", got)
	}
	stop()
	kafka.KillAll()
	kafka.RestartAll()
	eventually(t, 0, "every number is there once", func() error {
		records, err := kclient.Read(c.ctx, c.bootstrap(), kclient.Committed, []string{"numbers"}, c.access...)
		next := map[int32]int64{}
		for _, r := range records {
			if string(r.Value) != fmt.Sprint(next[r.Partition]) {
				return fmt.Errorf("partition %d has %s in place of %d", r.Partition, r.Value, next[r.Partition])
			}
			next[r.Partition]++
		}
		if n := acknowledged.Load(); err == nil && (next[0] != n || next[1] != n || next[2] != n) {
			return fmt.Errorf("%v records, want %d each", next, n)
		}
		return err
	})
	kafka.KillAll()
	c.requireUnchanged("", files)
}

// count writes ascending numbers to the three partitions of "numbers", each in one transaction.
func (c *conversion) count() (acknowledged *atomic.Int64, stop func()) {
	cl := c.client(kgo.TransactionalID("counter"), kgo.TransactionTimeout(10*time.Minute), kgo.ProducerLinger(0))
	acknowledged = new(atomic.Int64)
	var stopping atomic.Bool
	var work sync.WaitGroup
	work.Go(func() {
		for !stopping.Load() {
			var records []*kgo.Record
			for n := range int32(3) {
				records = append(records, &kgo.Record{Topic: "numbers", Partition: n,
					Value: fmt.Append(nil, acknowledged.Load())})
			}
			err := errors.Join(cl.BeginTransaction(), cl.ProduceSync(c.ctx, records...).FirstErr(),
				cl.EndTransaction(c.ctx, kgo.TryCommit))
			if err != nil {
				c.t.Errorf("transaction %d: %v", acknowledged.Load(), err)
				return
			}
			acknowledged.Add(1)
		}
	})
	stop = func() {
		stopping.Store(true)
		defer time.AfterFunc(leastPatience, cl.Close).Stop()
		work.Wait()
	}
	c.t.Cleanup(stop)
	return acknowledged, stop
}

func TestConvertADrill(t *testing.T) {
	tier.Long(t)
	c := newConversion(t, 1, false)
	cl := c.client()
	source := c.mirrorSource(cl)
	there := client(t, source.Addr, kclient.Partitioned())
	c.nodes[0].Run("mirror", "drill", "standby", "friday")
	c.requireFailure("no node has", "kafka", "convert", "--drill", "friday", "--undo")
	want := c.must(c.records(c.bootstrap(), "drill.friday.", "mirrored"))
	c.run("--drill", "friday") // the second run replaces it
	nodes := c.run("--drill", "friday")
	files := c.hashes("drill.")
	kafka := c.startKafka(nodes)
	c.awaitEqual(want, func() ([]string, error) { return c.records(kafka.Bootstrap(), "", "mirrored") })
	atKafka := client(t, kafka.Bootstrap(), kclient.Partitioned())
	c.awaitOffset(atKafka, "billing", "mirrored", 30)
	c.write(atKafka, "mirrored", 0, 5)

	c.write(there, "mirrored", 0, 7)
	c.nodes[0].waitCaughtUp(0, ends(c.ctx, t, there, "mirrored"))
	c.requireFailure("Kafka is running", "kafka", "convert", "--drill", "friday", "--undo")
	kafka.Stop(1)
	c.requireUnchanged("drill.", files)
	mustBeEqual(c.ctx, t, there, cl, []string{"mirrored"}, compare.Options{})
	c.nodes[0].Run("kafka", "convert", "--drill", "friday", "--undo")
	if _, err := os.Stat(nodes[0].LogDirs[0]); err == nil {
		t.Errorf("%s is left", nodes[0].LogDirs[0])
	}
}

// TestConvertKeepsWhatOnlyAnOutageHasKept fails over after unread records have passed their retention.
func TestConvertKeepsWhatOnlyAnOutageHasKept(t *testing.T) {
	tier.Long(t)
	c := newConversion(t, 1, false)
	cl := c.client()
	source := c.mirrorSource(cl)
	there := client(t, source.Addr, kclient.Partitioned())
	createTopic(c.ctx, t, there, "expiring", 1, 1, "retention.ms", "3600000")
	expires := time.Now().Add(25 * time.Second)
	must.NoError(t, there.ProduceSync(c.ctx, &kgo.Record{Topic: "expiring", Timestamp: expires.Add(-time.Hour)}).FirstErr())
	c.commit(there, "late", "expiring", 0)
	c.nodes[0].waitCaughtUp(0, ends(c.ctx, t, there, "expiring"))
	c.awaitOffset(cl, "late", "expiring", 0)
	c.nodes[0].Run("mirror", "drill", "standby", "friday")
	source.Kill()
	await.Within(t, leastPatience, "the record is an hour old", func() bool { return time.Now().After(expires) })
	c.nodes[0].failover()
	c.acceptRetries()
	c.requireFailure("Kafka would expire records", c.arguments()...)
	c.commit(cl, "late", "expiring", 1)
	c.requireFailure("mirror drill delete", c.arguments()...)
	c.nodes[0].Run("mirror", "drill", "delete", "friday", "--yes")
	c.run("--dry-run")
}

// TestConvertARebuiltCluster restores an archive into Kafka, which a new standby then mirrors.
func TestConvertARebuiltCluster(t *testing.T) {
	tier.Long(t)
	url := "file://" + t.TempDir()
	lost := newConversion(t, 1, false, "archive.url="+url, "archive.interval.ms=300")
	source := lost.mirrorSource(lost.client())
	want, since := lost.must(lost.records(source.Addr, "", "mirrored")), types.Millis(time.Now().UnixMilli())
	eventually(t, 0, "the archive is up to date", func() error {
		var v archive.Verification
		out, err := lost.nodes[0].Try("archive", "verify", url, "-o", "json")
		if err != nil || json.Unmarshal([]byte(out), &v) != nil || v.Reached <= since || v.Groups != 1 {
			return fmt.Errorf("%s: %v", out, err)
		}
		return nil
	})
	lost.nodes[0].Kill()
	source.Kill()

	c := newConversion(t, 1, false, "archive.url="+url)
	c.nodes[0].Run("archive", "rebuild", "--yes")
	c.startKafka(c.convert())
	c.awaitEqual(want, func() ([]string, error) { return c.records(c.bootstrap(), "", "mirrored") })
	cl := c.client()
	c.awaitOffset(cl, "billing", "mirrored", 30)
	c.write(cl, "mirrored", 0, 5)
	standby := startStandby(t, c.bootstrap())
	standby.waitCaughtUp(0, ends(c.ctx, t, cl, "mirrored"))
	mustBeEqual(c.ctx, t, cl, client(t, standby.Addr), []string{"mirrored"}, compare.Options{})
}

// TestConvertIsUndoneUntilKafkaAcceptsAWrite also covers two log directories, and a write that only changes metadata.
func TestConvertIsUndoneUntilKafkaAcceptsAWrite(t *testing.T) {
	tier.Long(t)
	c := newConversion(t, 1, false)
	n := c.nodes[0]
	must.NoError(t, n.Stop())
	n.Args[slices.Index(n.Args, "--data-dir")+1] += "," + t.TempDir()
	n.StartReady()
	cl := c.client()
	createTopic(c.ctx, t, cl, "data", 4, 1)
	for partition := range int32(4) {
		c.write(cl, "data", partition, 10)
	}
	c.commit(cl, "billing", "data", 5)
	cl.Close()
	want := c.must(c.describe("data"))

	kafka := c.startKafka(c.convert())
	c.awaitEqual(want, func() ([]string, error) { return c.describe("data") })
	c.startWaiting()
	c.requireFailure("Kafka is running", "kafka", "convert", "--undo")
	kafka.Stop(1)
	n.Run("kafka", "convert", "--undo")
	c.awaitEqual(want, func() ([]string, error) { return c.describe("data") })

	nodes := c.convert()
	c.startWaiting()
	kafka = cluster.StartConverted(t, nodes)
	eventually(t, 0, "Kafka changes a setting", func() error {
		results, err := kadm.NewClient(c.client()).AlterTopicConfigs(c.ctx,
			[]kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "data")
		if err != nil {
			return err
		}
		return results[0].Err
	})
	kafka.Stop(1)
	c.requireFailure("a write has reached Kafka", "kafka", "convert", "--undo")
}

// TestKafkaLoadsOurInternalTopics gives Kafka the logs that Tidemark's coordinators wrote, in place of the converted ones.
func TestKafkaLoadsOurInternalTopics(t *testing.T) {
	tier.Long(t)
	c := newConversion(t, 1, false, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
	cl := c.client()
	createTopic(c.ctx, t, cl, "output", 1, 1)
	createTopic(c.ctx, t, cl, "queue", 1, 1)
	c.write(cl, "queue", 0, 10)
	readFromEarliest(c.ctx, t, cl, "workers")
	c.share(c.client(kgo.ShareGroup("workers"), kgo.ConsumeTopics("queue")), 10, acceptAll)
	open := c.openTransaction()
	c.commit(cl, "billing", "queue", 5)
	nodes := c.convert()
	dir := nodes[0].LogDirs[0]
	for _, partition := range []string{"__consumer_offsets-0", "__transaction_state-0"} {
		must.NoError(t, os.RemoveAll(filepath.Join(dir, partition)),
			os.CopyFS(filepath.Join(dir, partition), os.DirFS(filepath.Join(c.nodes[0].Dir, partition))))
	}
	for _, name := range []string{"log-start-offset-checkpoint", "cleaner-offset-checkpoint"} {
		must.NoError(t, os.Remove(filepath.Join(dir, name)))
	}
	c.startKafka(nodes)
	c.awaitOffset(cl, "billing", "queue", 5)
	c.awaitOffset(cl, "workers", "queue", 10)
	c.commitTransaction(open, cl)
	_, err := kadm.NewClient(cl).AlterTopicConfigs(c.ctx, []kadm.AlterConfig{{Name: "segment.ms", Value: new("1")}},
		"__consumer_offsets")
	must.NoError(t, err)
	eventually(t, 0, "Kafka compacts the offsets", func() error {
		c.commit(cl, "billing", "queue", 6)
		text, err := os.ReadFile(filepath.Join(dir, "cleaner-offset-checkpoint"))
		if !strings.Contains(string(text), "__consumer_offsets 0 ") {
			return fmt.Errorf("%q: %v", text, err)
		}
		return nil
	})
}

// dyingCommand passes requests on until it has sent one step to some nodes, as a command that is killed does.
type dyingCommand struct {
	convert.Peer
	last    convert.Step
	reaches bool
	dead    *atomic.Bool
}

var errKilled = errors.New("the command was killed")

func (d dyingCommand) ConversionStep(ctx context.Context, step convert.Step, r convert.Request) (convert.Report, error) {
	switch {
	case step == d.last:
		d.dead.Store(true)
		if d.reaches {
			_, _ = d.Peer.ConversionStep(ctx, step, r)
		}
	case !d.dead.Load():
		return d.Peer.ConversionStep(ctx, step, r)
	}
	return convert.Report{}, errKilled
}

// interrupt runs a conversion, or the undo of one, up to a step that only nodes 2 and 3 receive.
func (c *conversion) interrupt(last convert.Step, undo bool) {
	dead := new(atomic.Bool)
	dial := func(address string) (convert.Peer, error) {
		api, err := console.NewClient("http://"+address, console.Credentials{})
		return dyingCommand{api, last, address != c.nodes[0].HTTP, dead}, err
	}
	first, err := dial(c.nodes[0].HTTP)
	must.NoError(c.t, err)
	nodes, err := convert.Survey(c.ctx, first, dial)
	must.NoError(c.t, err)
	r := convert.Request{ID: "interrupted-" + string(last), Password: "secret", KafkaVersion: "4.4",
		At: types.Millis(time.Now().UnixMilli())}
	for text := range strings.SplitSeq(c.ports, ",") {
		port, _ := strconv.Atoi(text)
		r.Ports = append(r.Ports, int32(port))
	}
	if undo {
		err = nodes.Undo(c.ctx)
	} else if _, err = nodes.Check(c.ctx, r); err == nil {
		err = nodes.Prepare(c.ctx, r)
		if err == nil {
			_, err = nodes.Commit(c.ctx, r.ID)
		}
		if err == nil {
			err = nodes.Exit(c.ctx, r.ID)
		}
	}
	if !errors.Is(err, errKilled) {
		c.t.Fatalf("%s: %v", last, err)
	}
}

// TestConvertIsKilledAtEveryStep kills the command when a step has reached some nodes, and then one of those.
// The operator then repeats the command.
func TestConvertIsKilledAtEveryStep(t *testing.T) {
	tier.Long(t)
	c := newConversion(t, 3, false)
	cl := c.client()
	createTopic(c.ctx, t, cl, "data", 3, 3)
	c.commit(cl, "billing", "data", 0)
	restart := func() {
		for _, n := range c.nodes[1:] {
			if n == c.nodes[2] || !n.Running() {
				n.Kill()
				n.MustStart()
			}
			eventually(t, 0, "the node responds", func() error { return n.Probe("/healthz") })
		}
	}
	for i, step := range []convert.Step{
		convert.StepPause, convert.StepStop, convert.StepPrepare, convert.StepCommit, convert.StepExit,
		convert.StepRetract, convert.StepResume,
	} {
		c.write(cl, "data", int32(i%3), 10)
		want := c.must(c.records(c.bootstrap(), "", "data"))
		ofUndo := step == convert.StepRetract || step == convert.StepResume
		if ofUndo {
			c.convert()
			c.startWaiting()
		}
		c.interrupt(step, ofUndo)
		if step == convert.StepExit {
			await.True(t, "two nodes exit", func() bool { return !c.nodes[1].Running() && !c.nodes[2].Running() })
		}
		restart()
		if !ofUndo {
			c.convert()
			c.startWaiting()
		}
		c.nodes[0].Run("kafka", "convert", "--undo")
		c.awaitEqual(want, func() ([]string, error) { return c.records(c.bootstrap(), "", "data") })
		t.Log("recovered from an interruption at", step)
	}
	want := c.must(c.records(c.bootstrap(), "", "data"))
	c.interrupt(convert.StepCommit, false)
	restart()
	c.startKafka(c.convert())
	c.awaitEqual(want, func() ([]string, error) { return c.records(c.bootstrap(), "", "data") })
	c.awaitOffset(cl, "billing", "data", 0)
}
