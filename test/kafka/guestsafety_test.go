//go:build kafka

package kafka_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/cluster"
	"tidemark/test/fixture/kclient"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const twoInSync = "min.insync.replicas=2"

// TestGuestSafety has the cases in which a simpler protocol would leave Kafka's replicas different, or lose records.
func TestGuestSafety(t *testing.T) {
	cluster.EachVersion(t, func(t *testing.T, v cluster.Version) {
		c := startSharedKafka(t, cluster.Options{Version: v, Brokers: 3})
		for _, tc := range []struct {
			name     string
			run      func(*guestCase)
			settings []string
		}{
			{name: "down", run: (*guestCase).replicaDown},
			{name: "frozen-older-epoch", run: (*guestCase).frozenInOlderEpoch},
			{name: "frozen-equal-epoch", run: (*guestCase).frozenInEqualEpoch, settings: []string{"mirror.promotion.step=1"}},
			{name: "killed-before-proof", run: (*guestCase).killedBeforeProof, settings: []string{"mirror.promotion.step=1"}},
			{name: "killed-after-proof", run: (*guestCase).killedAfterProof},
			{name: "interrupted", run: (*guestCase).interrupted},
			{name: "one-election", run: (*guestCase).oneElection},
			{name: "late-write", run: (*guestCase).lateWrite},
			{name: "abort", run: (*guestCase).aborted},
			{name: "forced-abort", run: (*guestCase).abortedByForce},
			{name: "compacted", run: (*guestCase).compactedWithTail},
			{name: "log-start", run: (*guestCase).startBeyondKafka},
			{name: "older-records", run: (*guestCase).olderRecordsStay},
			{name: "changes", run: (*guestCase).topicsChange},
			{name: "recreated", run: (*guestCase).topicIsRecreated},
			{name: "deleted-records", run: (*guestCase).recordsAreDeleted},
			{name: "shorter-retention", run: (*guestCase).retentionIsShortened},
			{name: "retention", run: (*guestCase).retentionRuns, settings: []string{"log.retention.check.interval.ms=200"}},
			{name: "kafka-1211", run: (*guestCase).leaderFailsDuringTruncation},
			{name: "kip-1279", run: (*guestCase).uncleanElections, settings: []string{"mirror.promotion.step=1"}},
		} {
			t.Run(tc.name, func(t *testing.T) { tc.run(newGuestCase(t, c, tc.settings...)) })
		}
	})
}

func (g *guestCase) replicaDown() {
	g.diverge([]int32{1, 2})
	before, thaw := g.file(1), g.freeze(2)
	g.awaitBroker(2, false)
	g.awaitExit(g.startGuest("--dry-run", "--wait", "1s"), 1, "not in the ISR")
	if !bytes.Equal(g.file(1), before) {
		g.t.Fatal("the preview has changed Kafka's log")
	}
	thaw()
	g.awaitRestored(1, 2)
	g.follow()
	g.requireEqualFiles(g.topic)
}

// divergeInEqualEpoch gives Kafka's tail the epoch of the standby's records, so that the epoch rule cannot tell them apart.
func (g *guestCase) divergeInEqualEpoch(settings ...string) {
	g.seed([]int32{1, 2}, settings...)
	g.startMirror()
	g.failOver()
	g.put(g.here, 30, "stay")
	lastEpoch := func(bootstrap string) int32 {
		records := g.records(bootstrap, kclient.Written)
		return records[len(records)-1].LeaderEpoch
	}
	want := lastEpoch(g.here)
	for epoch := lastEpoch(g.kafka); epoch < want; {
		epoch = g.swapLeader()
	}
	g.put(g.kafka, 7, "tail")
	if got := lastEpoch(g.kafka); got != want {
		g.t.Fatalf("the tail is in epoch %d, and the standby's records in %d", got, want)
	}
}

// startWithFrozenReplica freezes broker 2 between the guest's election and the truncation. Nobody may get a record then.
func (g *guestCase) startWithFrozenReplica() (guest *process.Process, thaw func()) {
	before := g.file(2)
	guest = g.startGuest()
	g.awaitLeader(guestBrokerID)
	thaw = g.freeze(2)
	if !bytes.Equal(g.file(2), before) {
		g.t.Fatal("broker 2 has truncated its log before the test could freeze it")
	}
	g.awaitPartition("the guest is alone in the ISR", func(p partitionAtKafka) bool { return slices.Equal(p.ISR, []int32{guestBrokerID}) })
	g.awaitBroker(2, false)
	st := g.awaitReturn("broker 2 blocks", func(st status.ReturnStatus) bool { return strings.Contains(st.Waiting, "broker 2") })
	if st.Phase != meta.ReturnPreparing || g.holds(1, "stay") {
		g.t.Fatalf("the copy has begun without broker 2: %+v", st)
	}
	return guest, thaw
}

func (g *guestCase) frozenInOlderEpoch() {
	g.diverge([]int32{1, 2})
	g.finishAfterFreeze()
}

func (g *guestCase) frozenInEqualEpoch() {
	g.divergeInEqualEpoch()
	g.finishAfterFreeze()
}

func (g *guestCase) finishAfterFreeze() {
	guest, thaw := g.startWithFrozenReplica()
	thaw()
	g.awaitExit(guest, 0, "")
	g.requireEqualFiles(g.topic)
}

// kill requires that the partition is offline once Kafka has fenced the guest.
func (g *guestCase) kill(guest *process.Process) {
	g.t.Helper()
	guest.End(syscall.SIGKILL)
	g.awaitBroker(guestBrokerID, false)
	g.requireOffline()
}

func (g *guestCase) requireOffline() {
	g.t.Helper()
	p := g.awaitPartition("the guest does not lead", func(p partitionAtKafka) bool { return p.Leader != guestBrokerID })
	if p.Leader != -1 {
		g.t.Fatalf("Kafka has elected a leader: %+v", p)
	}
}

func (g *guestCase) killedBeforeProof() {
	g.divergeInEqualEpoch(twoInSync)
	g.finishAfterFreezeAndKill()
	g.requireSettings(g.topic, twoInSync)
}

// oneElection leaves an empty epoch at the end of Kafka's log.
func (g *guestCase) oneElection() {
	g.diverge([]int32{2, 1})
	g.swapLeader()
	g.finishAfterFreezeAndKill()
}

func (g *guestCase) finishAfterFreezeAndKill() {
	guest, thaw := g.startWithFrozenReplica()
	g.kill(guest)
	thaw()
	g.requireOffline()
	g.follow()
	g.requireEqualFiles(g.topic)
}

func (g *guestCase) killedAfterProof() {
	g.diverge([]int32{1, 2}, twoInSync)
	g.kill(g.startCopy())
	g.put(g.here, 5, "meanwhile")
	g.follow()
	g.requireEqualFiles(g.topic)
	g.requireCount("meanwhile", 5)
	g.requireSettings(g.topic, twoInSync)
}

func (g *guestCase) interrupted() {
	g.diverge([]int32{1, 2})
	g.startCopy().End(syscall.SIGINT)
	g.awaitBroker(guestBrokerID, false)
	g.requireOffline()
	g.put(g.here, 5, "meanwhile")
	guest := g.startCopy()
	g.awaitCopied(1, 2)
	g.cutOver(guest)
	g.requireEqualFiles(g.topic)
}

// startWithoutOrders starts a return whose guest gets no orders until release is called.
func (g *guestCase) startWithoutOrders() (guest *process.Process, release func()) {
	var isReleased atomic.Bool
	api := g.nodes[0].http
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: api})
	gate := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) == "guest" && !isReleased.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	g.t.Cleanup(gate.Close)
	g.nodes[0].http = gate.Listener.Addr().String()
	defer func() { g.nodes[0].http = api }()
	return g.startGuest(), func() { isReleased.Store(true) }
}

func (g *guestCase) lateWrite() {
	g.diverge([]int32{1, 2})
	guest, release := g.startWithoutOrders()
	g.awaitReturn("the tail is saved", func(st status.ReturnStatus) bool { return st.Phase == meta.ReturnPreparing })
	g.put(g.kafka, 3, "late")
	before := g.file(1)
	release()
	g.awaitExit(guest, 1, "halted")
	g.awaitReturn("the halt names the write", func(st status.ReturnStatus) bool { return st.HaltCode == meta.HaltInterference })
	if !bytes.Equal(g.file(1), before) || !bytes.Equal(g.file(2), before) {
		g.t.Fatal("a replica's log has changed")
	}
	g.mirror("return", "--abort", "--yes")
	g.awaitRestored(1, 2)
	g.requireCount("late", 3)
}

func (g *guestCase) aborted() {
	g.diverge([]int32{2, 3, 1}, twoInSync)
	g.startCopy().End(syscall.SIGKILL)
	g.mirror("return", "--abort", "--yes")
	g.awaitRestored(2, 3, 1)
	g.requireSettings(g.topic, twoInSync)
	g.requireEqualFiles(g.topic)
	g.put(g.here, 5, "meanwhile")
	g.follow()
	g.requireEqualFiles(g.topic)
	g.awaitRestored(2, 3, 1)
}

// abortedByForce takes the steps that the abort lists, with Kafka's own requests.
func (g *guestCase) abortedByForce() {
	g.diverge([]int32{2, 1}, twoInSync)
	g.kill(g.startCopy())
	_, out, said := g.nodes[0].tidemark("mirror", "return", "standby", "--abort", "--force", "--yes")
	for _, step := range []string{"unregister", "unclean", "kafka-reassign-partitions.sh", "min.insync.replicas"} {
		if !strings.Contains(out+said, step) {
			g.t.Errorf("the abort does not mention %s:\n%s%s", step, out, said)
		}
	}
	g.awaitReturn("the return is aborted", func(st status.ReturnStatus) bool { return st.Phase == meta.ReturnAborted })
	g.unregisterGuest()
	g.elect(uncleanElection)
	g.assign(2, 1)
	g.elect(preferredElection)
	g.awaitRestored(2, 1)
	results, err := g.admin(g.kafka).AlterTopicConfigs(g.ctx, []kadm.AlterConfig{
		{Name: "min.insync.replicas", Value: new("2")}, {Op: kadm.DeleteConfig, Name: "unclean.leader.election.enable"},
	}, g.topic)
	must.NoError(g.t, err)
	must.NoError(g.t, results[0].Err)
	g.requireEqualFiles(g.topic)
	g.put(g.kafka, 5, "afterwards")
	g.requireCount("afterwards", 5)
	g.requireSettings(g.topic, twoInSync)
}

// compactedWithTail has Kafka's cleaner drop values whose successors are in the tail.
func (g *guestCase) compactedWithTail() {
	g.seed([]int32{1, 2}, "cleanup.policy=compact", "segment.ms=100", "min.cleanable.dirty.ratio=0.01")
	g.startMirror()
	g.failOver()
	g.put(g.kafka, 7, "tail")
	g.put(g.here, 3, "stay")
	eventually(g.t, time.Minute, "Kafka has compacted with the tail", func() error {
		g.put(g.kafka, 1, "tail") // it rolls the segment
		if n := g.count("mirrored"); n > 13 {
			return fmt.Errorf("%d mirrored records are left", n)
		}
		return nil
	})
	table := func(bootstrap string) map[string]string {
		rows := map[string]string{}
		for _, r := range g.records(bootstrap, kclient.Committed) {
			rows[string(r.Key)] = string(r.Value)
		}
		return rows
	}
	want := table(g.here)
	g.follow("--no-deliver")
	for range 2 {
		if got := table(g.kafka); len(got) != 20 || !maps.Equal(got, want) {
			g.t.Fatalf("Kafka has %v, want %v", got, want)
		}
		g.swapLeader()
	}
}

func (g *guestCase) startBeyondKafka() {
	empty := g.name + ".empty"
	g.create(empty, 1, []int32{1, 2})
	g.write(g.kafka, empty, 0, 20, "mirrored")
	g.seed([]int32{1, 2})
	g.startMirror()
	g.failOver(empty)
	g.put(g.kafka, 7, "tail")
	g.put(g.here, 20, "deleted")
	g.put(g.here, 10, "stay")
	g.write(g.here, empty, 0, 20, "deleted")
	starts := kadm.Offsets{g.topic: {0: {Topic: g.topic, At: 40}}, empty: {0: {Topic: empty, At: 40}}}
	deleted, err := g.admin(g.here).DeleteRecords(g.ctx, starts)
	must.NoError(g.t, err, deleted.Error())
	g.follow()
	g.requireEqual(g.read(g.here, g.topic), g.read(g.kafka, g.topic, empty))
	g.requireCount("stay", 10)
	if end := g.ends(g.kafka, empty)[empty][0].Offset; end != 40 {
		g.t.Errorf("the empty log ends at offset %d at Kafka, want 40", end)
	}
	if !bytes.Equal(g.file(1), g.file(2)) {
		g.t.Error("the replicas differ")
	}
}

// failOverWithoutOlder leaves Kafka with ten records that the standby never had.
func (g *guestCase) failOverWithoutOlder() {
	g.create(g.topic, 1, []int32{1, 2})
	g.put(g.kafka, 10, "older")
	g.startMirror("--start-from", "latest")
	g.awaitStandby(g.kafka, g.topic)
	g.put(g.kafka, 20, "mirrored")
	g.failOver()
}

func (g *guestCase) olderRecordsStay() {
	g.failOverWithoutOlder()
	g.put(g.kafka, 7, "tail")
	g.put(g.here, 30, "stay")
	g.follow()
	g.requireCount("older", 10)
	g.requireCount("stay", 30)
	if !bytes.Equal(g.file(1), g.file(2)) {
		g.t.Error("the replicas differ")
	}
}

func (g *guestCase) topicsChange() {
	created, deleted := g.name+".created", g.name+".deleted"
	g.create(deleted, 1, []int32{1, 2})
	g.write(g.kafka, deleted, 0, 5, "mirrored")
	g.seed([]int32{1, 2})
	g.startMirror()
	g.failOver(deleted)
	g.put(g.here, 5, "stay")
	guest, here, kafka := g.startCopy(), g.admin(g.here), g.admin(g.kafka)
	_, err := here.CreateTopic(g.ctx, 4, 1, nil, created)
	must.NoError(g.t, err)
	grown, err := here.CreatePartitions(g.ctx, 2, g.topic)
	must.NoError(g.t, err, grown.Error())
	_, err = here.DeleteTopic(g.ctx, deleted)
	must.NoError(g.t, err)
	g.write(g.here, created, 3, 5, "stay")
	g.write(g.here, g.topic, 2, 5, "stay")
	g.awaitReturn("the new partitions are copied", func(st status.ReturnStatus) bool {
		return len(slices.DeleteFunc(st.Partitions, func(p status.ReturnProgress) bool { return p.Partition < 2 || p.Copied < 5 })) == 2
	})
	g.cutOver(guest)
	g.requireEqualFiles(g.topic, created)
	topics, err := kafka.ListTopics(g.ctx)
	must.NoError(g.t, err)
	if topics.Has(deleted) || len(topics[g.topic].Partitions[2].Replicas) != 2 {
		g.t.Errorf("Kafka has %v, and %+v", topics.Names(), topics[g.topic].Partitions)
	}
}

// topicIsRecreated has limits that Kafka applies to a client's records, and not to those that it fetches.
func (g *guestCase) topicIsRecreated() {
	g.diverge([]int32{1, 2})
	here := g.admin(g.here)
	_, err := here.DeleteTopic(g.ctx, g.topic)
	must.NoError(g.t, err)
	limits := map[string]*string{"message.timestamp.after.max.ms": new("3600000"), "cleanup.policy": new("compact")}
	eventually(g.t, time.Minute, "the topic is recreated", func() error {
		_, err := here.CreateTopic(g.ctx, 1, 1, limits, g.topic)
		return err
	})
	g.put(g.here, 5, "successor")
	g.follow()
	g.requireCount("successor", 5)
	g.requireCount("mirrored", 0)
	g.awaitStandby(g.kafka, g.topic)
}

func (g *guestCase) recordsAreDeleted() {
	g.seed([]int32{1, 2})
	g.startMirror()
	g.failOver()
	g.put(g.here, 5, "stay")
	guest := g.startCopy()
	deleted, err := g.admin(g.here).DeleteRecords(g.ctx, kadm.Offsets{g.topic: {0: {Topic: g.topic, At: 4}}})
	must.NoError(g.t, err, deleted.Error())
	g.cutOver(guest)
	starts, err := g.admin(g.kafka).ListStartOffsets(g.ctx, g.topic)
	must.NoError(g.t, err, starts.Error())
	if start := starts[g.topic][0].Offset; start != 4 {
		g.t.Errorf("Kafka's log starts at offset %d, want 4", start)
	}
}

func (g *guestCase) retentionIsShortened() {
	g.failOverWithoutOlder()
	g.put(g.here, 5, "stay")
	guest := g.startCopy()
	altered, err := g.admin(g.here).AlterTopicConfigs(g.ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("3600000")}}, g.topic)
	must.NoError(g.t, err, altered[0].Err)
	g.awaitExit(guest, 1, "--accept")
	g.follow("--accept", string(outcome.OlderRecords))
	g.requireCount("stay", 5)
}

func (g *guestCase) retentionRuns() {
	g.diverge([]int32{1, 2}, "retention.bytes=2097152", "segment.bytes=1048576")
	guest := g.startCopy("--allow-expiry", "*")
	g.put(g.here, 60, strings.Repeat("x", 100_000))
	eventually(g.t, time.Minute, "all three logs have lost their first segment", func() error {
		for _, dir := range []string{g.nodes[0].Dir, g.cluster.Node(1).DataDir(), g.cluster.Node(2).DataDir()} {
			if _, err := os.Stat(filepath.Join(dir, g.topic+"-0", "00000000000000000000.log")); !errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("%s still has it", dir)
			}
		}
		return nil
	})
	g.put(g.here, 5, "newest")
	g.cutOver(guest, "--allow-expiry", "*")
	g.requireCount("newest", 5)
}

// leaderFailsDuringTruncation is the story of KAFKA-1211. The replica that leads next must have every acknowledged record
// that both clusters share.
func (g *guestCase) leaderFailsDuringTruncation() {
	g.seed([]int32{1, 2, 3}, twoInSync)
	shared := g.file(1)
	g.startMirror()
	g.failOver()
	g.put(g.kafka, 7, "tail")
	g.put(g.here, 30, "stay")
	before, guest := g.file(1), g.startGuest("--copy-only")
	await.NoErrorEvery(g.t, time.Millisecond, time.Minute, "a replica truncates", func() error {
		if slices.ContainsFunc([]int{1, 2, 3}, func(id int) bool { return !bytes.Equal(g.file(id), before) }) {
			return nil
		}
		return errors.New("all have the tail")
	})
	g.kill(guest)
	for id := 1; id <= 3; id++ {
		if !bytes.HasPrefix(g.file(id), shared) {
			g.t.Fatalf("broker %d has truncated acknowledged records", id)
		}
	}
	g.mirror("return", "--abort", "--yes")
	g.awaitRestored(1, 2, 3)
	g.requireCount("mirrored", 20)
	g.follow()
	g.requireEqualFiles(g.topic)
}

// uncleanElections is the story that KIP-1279 calls unresolvable. After two unclean elections, a replica outside the ISR has
// records that neither Kafka's leader nor the standby has, and it leads again after the return.
func (g *guestCase) uncleanElections() {
	g.seed([]int32{2, 3})
	g.startMirror()
	thaw := g.freeze(3)
	g.awaitBroker(3, false)
	g.put(g.kafka, 3, "first")
	g.failOver()
	g.put(g.here, 30, "stay")
	replaceLeader := func(old int, next int32) {
		thawOld := g.freeze(old)
		g.awaitBroker(int32(old), false)
		thaw()
		g.elect(uncleanElection)
		g.awaitLeader(next)
		thaw = thawOld
	}
	replaceLeader(2, 3)
	g.put(g.kafka, 7, "second")
	replaceLeader(3, 2)
	if !g.holds(3, "second") || g.holds(2, "second") {
		g.t.Fatal("the replicas have not diverged")
	}
	g.awaitExit(g.startGuest("--dry-run", "--wait", "1s"), 1, "not in the ISR")
	thaw()
	g.awaitRestored(2, 3)
	g.follow()
	g.requireEqualFiles(g.topic)
	g.swapLeader()
	g.requireEqual(g.read(g.here, g.topic), g.read(g.kafka, g.topic))
	g.requireCount("second", 0)
}
