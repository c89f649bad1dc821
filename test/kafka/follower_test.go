//go:build kafka

package kafka_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

// TestFollower lets a second Kafka follow a mirror of the first, and take over from it.
func TestFollower(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		o := cluster.Options{Version: v, Brokers: 2}
		first, second := startSharedKafka(t, o), startSharedKafka(t, o)
		for _, c := range []struct {
			name string
			run  func(*followerCase)
		}{
			{"switchover", (*followerCase).switchover},
			{"rewrite", (*followerCase).rewrite},
			{"abort", (*followerCase).abort},
			{"failover", (*followerCase).failover}, // it kills the first Kafka
		} {
			t.Run(c.name, func(t *testing.T) {
				g := newGuestCase(t, first)
				f := &followerCase{guestCase: g, source: g.kafka, sourceCluster: first, second: second}
				c.run(f)
			})
		}
	})
}

// followerCase is connected to the source until its follower starts.
type followerCase struct {
	*guestCase
	source                string
	sourceCluster, second *cluster.Cluster
}

func (f *followerCase) startFollower(args ...string) *process.Process {
	f.t.Helper()
	f.connect(f.second)
	p := &process.Process{
		Bin: f.nodes[0].Bin, LogFile: filepath.Join(f.t.TempDir(), "follower.log"),
		Args: append([]string{
			"kafka", "follow", "standby", "--api", "http://" + f.nodes[0].http, "--broker-config", f.second.Node(1).PropsFile(),
		}, args...),
	}
	must.NoError(f.t, p.Start())
	f.t.Cleanup(func() {
		p.End(syscall.SIGKILL)
		if f.t.Failed() || testing.Verbose() {
			f.t.Log(p.LogEnd(8000))
		}
	})
	eventually(f.t, 2*time.Minute, "Kafka follows", func() error {
		if !p.Running() {
			f.t.Fatalf("the command has ended: %s", p.LastLine())
		}
		if !strings.Contains(p.Output(), "Kafka follows.") {
			return errors.New(p.LastLine())
		}
		return nil
	})
	return p
}

// awaitFollowed waits until both of the follower's replicas have the standby's files of a partition.
func (f *followerCase) awaitFollowed(topic string, partition int32) {
	f.t.Helper()
	f.awaitStandby(f.source, topic)
	eventually(f.t, time.Minute, topic+" is followed", func() error { return f.compareFiles(topic, partition, 1, []int32{1, 2}) })
}

func (f *followerCase) awaitReady() {
	f.t.Helper()
	eventually(f.t, time.Minute, "the follower can take over", func() error {
		st, err := f.api.ReturnStatus(f.ctx, "standby")
		if err == nil && (!st.CaughtUp || st.Waiting != "") {
			err = fmt.Errorf("it is in the phase %s: %s%s", st.Phase, st.Waiting, st.Halted)
		}
		return err
	})
}

func (f *followerCase) switchover() {
	added, recreated, trimmed := f.name+".added", f.name+".recreated", f.name+".trimmed"
	f.seed([]int32{1}, "retention.ms=86400000")
	for _, topic := range []string{recreated, trimmed} {
		f.create(topic, 1, []int32{1})
		f.write(f.source, topic, 0, 5, "old")
	}
	f.startMirror()
	f.awaitStandby(f.source, f.topic, recreated, trimmed)
	guest := f.startFollower("--yes", "--replication-factor", "2")
	f.awaitFollowed(f.topic, 0)
	f.expect(1, "still mirrored", "mirror", "return", "standby", "--yes")

	guest.End(syscall.SIGKILL)
	eventually(f.t, time.Minute, "the follower has no guest", func() error {
		st, err := f.api.ReturnStatus(f.ctx, "standby")
		if err == nil && st.Waiting == "" {
			err = errors.New("it waits for nothing")
		}
		return err
	})
	f.expect(1, "its follower cannot take over", "mirror", "failover", "standby", "--yes")
	guest = f.startFollower() // a restart needs no confirmation

	source := f.admin(f.source)
	_, err := source.CreateTopic(f.ctx, 1, 1, nil, added)
	must.NoError(f.t, err)
	_, err = source.CreatePartitions(f.ctx, 1, f.topic)
	must.NoError(f.t, err)
	_, err = source.DeleteTopics(f.ctx, recreated)
	must.NoError(f.t, err)
	f.write(f.source, added, 0, 5, "new")
	f.write(f.source, f.topic, 1, 5, "new")
	eventually(f.t, time.Minute, "the topic is recreated", func() error {
		_, err := source.CreateTopic(f.ctx, 1, 1, nil, recreated)
		return err
	})
	f.write(f.source, recreated, 0, 3, "new")
	_, err = source.DeleteRecords(f.ctx, kadm.Offsets{trimmed: {0: {Topic: trimmed, At: 4}}})
	must.NoError(f.t, err, source.CommitAllOffsets(f.ctx, f.name, kadm.Offsets{f.topic: {0: {Topic: f.topic, At: 7, LeaderEpoch: -1}}}))
	f.awaitFollowed(added, 0)
	f.awaitFollowed(f.topic, 1)
	f.awaitFollowed(recreated, 0)
	f.put(f.source, 5, "last")
	f.awaitReady()

	f.t.Log(f.mirror("switchover", "--yes"))
	f.awaitExit(guest, 0, "has taken over")
	f.requireEqualFiles(f.topic, added, recreated)
	f.requireCount("last", 5)
	follower := f.admin(f.kafka)
	offsets, err := follower.FetchOffsets(f.ctx, f.name)
	starts, failed := follower.ListStartOffsets(f.ctx, trimmed)
	configs, undescribed := follower.DescribeTopicConfigs(f.ctx, f.topic)
	must.NoError(f.t, err, failed, undescribed)
	if offsets[f.topic][0].At != 7 || starts[trimmed][0].Offset != 4 {
		f.t.Errorf("the follower has the offsets %v and the log starts %v", offsets, starts)
	}
	final := map[string]string{"retention.ms": "86400000", "min.compaction.lag.ms": "0"}
	for _, c := range configs[0].Configs {
		if want, isChecked := final[c.Key]; isChecked && c.MaybeValue() != want {
			f.t.Errorf("%s is %s, want %s", c.Key, c.MaybeValue(), want)
		}
	}
	f.put(f.kafka, 5, "second")
	f.awaitStandby(f.kafka, f.topic, added, recreated)
	f.requireKafkasIDs(f.topic, added, recreated)
}

// rewrite lets the source lose mirrored records and refill their offsets, while one of the follower's replicas is away.
func (f *followerCase) rewrite() {
	f.seed([]int32{2})
	f.startMirror()
	f.awaitStandby(f.source, f.topic)
	guest := f.startFollower("--yes", "--replication-factor", "2")
	kept, err := segments(f.sourceCluster.Node(2).DataDir(), f.topic, 0)
	must.NoError(f.t, err)
	f.put(f.source, 10, "lost")
	f.awaitFollowed(f.topic, 0)

	thaw := f.freeze(2)
	f.sourceCluster.Kill(2)
	segment := filepath.Join(f.sourceCluster.Node(2).DataDir(), f.topic+"-0", "00000000000000000000.log")
	must.NoError(f.t, os.Truncate(segment, int64(len(kept))))
	f.sourceCluster.Restart(2)
	f.put(f.source, 15, "refilled")
	f.awaitStandby(f.source, f.topic)
	thaw()
	f.awaitFollowed(f.topic, 0)
	f.awaitReady()

	f.mirror("switchover", "--yes")
	f.awaitExit(guest, 0, "has taken over")
	f.requireEqualFiles(f.topic)
	f.requireCount("lost", 0)
	f.requireCount("refilled", 15)
}

func (f *followerCase) abort() {
	f.seed([]int32{1})
	f.startMirror()
	f.awaitStandby(f.source, f.topic)
	guest := f.startFollower("--yes", "--replication-factor", "2")
	f.mirror("return", "--abort", "--yes")
	f.awaitExit(guest, 0, "was aborted")
	f.put(f.source, 5, "later")
	f.awaitStandby(f.source, f.topic)
	f.expect(1, "blocked", "kafka", "follow", "standby", "--yes", "--broker-config", f.second.Node(1).PropsFile())
	f.mirror("failover", "--yes")
	f.put(f.here, 1, "stay")
	_, err := f.admin(f.kafka).DeleteTopics(f.ctx, f.topic)
	must.NoError(f.t, err)
}

// failover loses the source while the follower has a part of a transaction, which the consistent point removes.
func (f *followerCase) failover() {
	other := f.name + ".other"
	f.seed([]int32{1})
	f.create(other, 1, []int32{2}, "cleanup.policy=compact", "min.compaction.lag.ms=3600000") // or the files would differ
	must.NoError(f.t, f.begin(f.source, "committed").EndTransaction(f.ctx, kgo.TryCommit))
	f.startMirror()
	f.awaitStandby(f.source, f.topic, other)
	guest := f.startFollower("--yes", "--replication-factor", "2")
	f.awaitFollowed(f.topic, 0)
	f.nodes[0].Signal(syscall.SIGSTOP)
	split := f.begin(f.source, "split")
	must.NoError(f.t, split.ProduceSync(f.ctx, &kgo.Record{Topic: other, Key: []byte("k"), Value: []byte("split")}).FirstErr())
	must.NoError(f.t, split.EndTransaction(f.ctx, kgo.TryCommit))
	f.awaitStable(f.source, f.topic)
	f.put(f.source, 30, "beyond")
	f.sourceCluster.Kill(2)
	f.nodes[0].Signal(syscall.SIGCONT)
	f.awaitFollowed(f.topic, 0)
	f.awaitReady()
	f.sourceCluster.KillAll()

	f.t.Log(f.mirror("failover", "--yes", "--groups-ahead", "reread"))
	f.awaitExit(guest, 0, "has taken over")
	f.requireEqualFiles(f.topic, other)
	for value, want := range map[string]int{"mirrored": 20, "committed": 1, "split": 0, "beyond": 0} {
		f.requireCount(value, want)
	}
	f.requireCommits()
}
