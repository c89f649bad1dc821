package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/mirrorconfig"
	mirrorstatus "tidemark/internal/mirror/status"
	"tidemark/internal/server"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/faultfs"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

var noHistory = harness.WithSetting("mirror.history.ms", "0")

// asUpgraded makes mirror m one that a release before 0.7.0 has created.
func asUpgraded(t *testing.T, standby *harness.Broker) {
	t.Helper()
	harness.Eventually(t, "the mirror has no default retention", func() bool {
		image := standby.Image()
		e, _ := image.Mirror("m")
		rec, key := *e.Record, image.Keys().Mirror("m")
		rec.DefaultKeptMs = 0
		_, err := standby.Commit(t.Context(), meta.Plan{
			If: []meta.Compare{meta.ModRevisionIs(key, e.ModRevision)}, Then: []meta.Op{meta.Put(key, rec.Encode())},
		})
		return err == nil
	})
}

// mirrorTopics mirrors topics with three records each, of which group app has read two.
func mirrorTopics(t *testing.T, standby *harness.Broker, topics ...string) (source *harness.Broker) {
	source = harness.StartBroker(t, fewOffsets)
	for _, topic := range topics {
		source.CreateTopic(t, topic, 1, nil)
		source.Produce(t, topic, 0, "old", "old", "old")
		commit(t, source.Admin(t), "app", topic, 2)
	}
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: []string{source.Addr}})
	for _, topic := range topics {
		awaitEnd(t, standby, topic, 0, 3)
		awaitCommitted(t, standby, topic, 2)
	}
	return source
}

func awaitCommitted(t *testing.T, standby *harness.Broker, topic string, offset int64) {
	t.Helper()
	admin := standby.Admin(t)
	harness.Eventually(t, "the offset in "+topic+" is copied", func() bool {
		return committed(t, admin, "app", topic, 0) == offset
	})
}

func removeAtSource(t *testing.T, source *harness.Broker, topic string) {
	t.Helper()
	_, err := source.Admin(t).DeleteTopic(harness.Context(t), topic)
	must.NoError(t, err)
}

func recreateAtSource(t *testing.T, source *harness.Broker, topic string) {
	t.Helper()
	removeAtSource(t, source, topic)
	source.CreateTopic(t, topic, 1, nil)
	source.Produce(t, topic, 0, "new")
}

func deletionsIn(t *testing.T, standby *harness.Broker) []mirrorstatus.DestructiveChange {
	t.Helper()
	h, err := standby.Mirrors().Restores().History(harness.Context(t), "m")
	must.NoError(t, err)
	return slices.DeleteFunc(h.Changes, func(c mirrorstatus.DestructiveChange) bool { return c.Kind != "TOPIC_DELETED" })
}

// requireRestorable runs a printed command, which must bring a topic of mirrorTopics back with its group.
func requireRestorable(t *testing.T, standby *harness.Broker, topic, command string) {
	t.Helper()
	operate(t, standby).run(strings.Fields(command)[1:]...)
	got, offset := standby.Consume(t, "old."+topic, 0, 0, 3), committed(t, standby.Admin(t), "old.app", "old."+topic, 0)
	if !slices.Equal(got, []string{"old", "old", "old"}) || offset != 2 {
		t.Errorf("the restored topic has %q, and its group the offset %d", got, offset)
	}
}

func alterSettings(t *testing.T, standby *harness.Broker, key, value string) {
	t.Helper()
	change := mirror.Alteration{Settings: map[string]string{key: value}}
	_, err := standby.Mirrors().Alter(harness.Context(t), "m", change)
	must.NoError(t, err)
}

func TestRecreatedTopicIsMirroredAgain(t *testing.T) {
	t.Parallel()
	for name, options := range map[string][]harness.Option{"history": quickHistory(), "no history": {noHistory}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			standby := startStandby(t, append(options, fewOffsets)...)
			source := mirrorTopics(t, standby, "in", "changelog")
			awaitReady(t, standby)
			recreateAtSource(t, source, "changelog")
			commit(t, source.Admin(t), "app", "changelog", 1)
			harness.Eventually(t, "the new topic is mirrored", func() bool {
				st, err := standby.Mirrors().StatusEverywhere(harness.Context(t), "m")
				if must.NoError(t, err); st.Situation.State != mirrorstatus.SituationHealthy {
					t.Fatalf("meanwhile: %+v", st.Situation)
				}
				return statusOf(t, standby, "changelog", 0).End == 1
			})
			awaitCommitted(t, standby, "changelog", 1)

			deletions := deletionsIn(t, standby)
			if len(deletions) != 1 || deletions[0].Size != 3 {
				t.Fatalf("the history lists %+v", deletions)
			}
			alterSettings(t, standby, "mirror.history.ms", "0")
			source.Stop(t)
			standby = standby.Restart(t)
			standby.AwaitServed(t, "changelog")
			failover(t, standby)
			if got := standby.Consume(t, "changelog", 0, 0, 1); got[0] != "new" {
				t.Errorf("after a failover the topic has %q", got)
			}
			requireRestorable(t, standby, "changelog", deletions[0].Command)
		})
	}
}

func TestRestoreAtTheSourceCountsTheLaterRecordsOfASetAsideCopy(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, append(quickHistory(), fewOffsets)...)
	source, op := mirrorTopics(t, standby, "in", "orders"), operate(t, standby)
	at := moment(t, op)
	source.Produce(t, "orders", 0, "later", "later")
	awaitEnd(t, standby, "orders", 0, 5)
	recreateAtSource(t, source, "orders")
	awaitEnd(t, standby, "orders", 0, 1)
	restore := []string{"mirror", "restore", "m", "--to-source", "--replace", "orders", "--at"}
	out, said := op.run(append(restore, at, "--dry-run")...)
	requireText(t, strings.Join(strings.Fields(out+said), " "), "Kafka loses up to 3 records")

	op.run(append(restore, mirrorstatus.TimeText(deletionsIn(t, standby)[0].Before), "--yes")...)
	wantRestored(t, source, "orders", []string{"old", "old", "old", "later", "later"})
	if offset := committed(t, source.Admin(t), "app", "orders", 0); offset != 2 {
		t.Errorf("the group is at %d", offset)
	}
	awaitEnd(t, standby, "orders", 0, 5)
}

func awaitReady(t *testing.T, standby *harness.Broker) {
	t.Helper()
	harness.Eventually(t, "the standby is ready", func() bool {
		check, err := standby.Mirrors().Check(harness.Context(t), "m")
		return err == nil && check.Ready
	})
}

func TestFailoverLeavesDeletedTopicsOut(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets)
	source := mirrorTopics(t, standby, "live", "gone", "named")
	for _, topic := range []string{"gone", "named"} {
		removeAtSource(t, source, topic)
		harness.Eventually(t, "the copy is kept", func() bool { return statusOf(t, standby, topic, 0).Kept })
	}
	awaitReady(t, standby)
	source.Stop(t)
	ctx, m := harness.Context(t), standby.Mirrors()
	failover(t, standby, "named")
	preview, err := m.PreviewConsistent(ctx, "m", nil)
	must.NoError(t, err)
	st, err := m.FailoverConsistent(ctx, "m", nil, preview.Plan)
	must.NoError(t, err)
	if _, exists := standby.Image().TopicByName("gone"); exists || len(st.Partitions) != 2 {
		t.Fatalf("the failover has promoted %+v", st.Partitions)
	}
	standby.Produce(t, "named", 0, "written here")
	_, err = m.Failover(ctx, "m", []string{"gone"})
	if err == nil || !strings.Contains(err.Error(), "mirror restore m --at") {
		t.Errorf("a failover of the topic that was left out: %v", err)
	}
	for _, n := range st.Findings {
		if n.Code == "deleted-topics" && slices.Equal(n.Subjects, []string{"gone"}) {
			requireRestorable(t, standby, "gone", n.Commands[0])
			return
		}
	}
	t.Errorf("the result does not name the topic: %+v", st.Findings)
}

// Elections and ISR changes are frequent after a crash, and each outdates what has been saved so far.
func TestFailoverLeavesADeletedTopicOutDespiteAnElection(t *testing.T) {
	t.Parallel()
	disk, saving := faultfs.New(vfs.OS()), faultfs.NewGate()
	defer saving.Release()
	c := harness.StartCluster(t, 1, append(slices.Clone(quick), fewOffsets, harness.WithOptions(server.Options{FS: disk}))...)
	standby := c.Nodes[1]
	source := mirrorTopics(t, standby, "live", "gone")
	removeAtSource(t, source, "gone")
	harness.Eventually(t, "the copy is kept", func() bool { return statusOf(t, standby, "gone", 0).Kept })
	awaitReady(t, standby)
	source.Stop(t)

	disk.Inject(faultfs.Rule{Kinds: faultfs.SyncDir, Pattern: "set-aside", Gate: saving})
	done := make(chan error, 1)
	go func() {
		_, err := standby.Mirrors().Failover(harness.Context(t), "m", nil)
		done <- err
	}()
	select {
	case <-saving.Arrived():
	case err := <-done:
		t.Fatalf("the failover has saved nothing: %v", err)
	}
	c.Elect(t, "gone", 1, nil)
	saving.Release()
	must.NoError(t, <-done)
	if _, exists := standby.Image().TopicByName("gone"); exists {
		t.Fatal("the failover has promoted the deleted topic")
	}
	requireRestorable(t, standby, "gone", deletionsIn(t, standby)[0].Command)
}

func TestSetAsideCopiesEnd(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*testing.T, *harness.Broker){
		"age":  func(t *testing.T, b *harness.Broker) { alterSettings(t, b, "mirror.kept.retention.ms", "0") },
		"drop": func(t *testing.T, b *harness.Broker) { operate(t, b).run("mirror", "drop-kept", "m", "--yes") },
		"purge": func(t *testing.T, b *harness.Broker) {
			operate(t, b).run("mirror", "history", "m", "--purge", "gone", "--yes")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			standby := startStandby(t, fewOffsets, harness.WithDir(dir))
			source := mirrorTopics(t, standby, "live", "gone")
			recreateAtSource(t, source, "gone")
			awaitEnd(t, standby, "gone", 0, 1)
			removeAtSource(t, source, "gone")
			harness.Eventually(t, "the copy is kept", func() bool { return statusOf(t, standby, "gone", 0).Kept })
			stored := func() []string {
				copies, _ := filepath.Glob(filepath.Join(dir, "history", "set-aside", "*", "*"))
				return copies
			}
			if len(stored()) != 1 {
				t.Fatalf("set aside: %q", stored())
			}
			if name == "purge" { // it needs the kept copy to be gone
				source.CreateTopic(t, "gone", 1, nil)
				awaitEnd(t, standby, "gone", 0, 0)
			}
			end(t, standby)
			harness.Eventually(t, "nothing is left on disk", func() bool { return len(stored()) == 0 })
		})
	}
}

func TestDeletedTopicIsSetAsideByItself(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets, noHistory, harness.WithSetting("mirror.kept.retention.ms", "20000"))
	removeAtSource(t, mirrorTopics(t, standby, "live", "gone"), "gone")
	awaitEventKind(t, standby, eventlog.TopicSetAside)
	alterSettings(t, standby, "mirror.kept.retention.ms", "-1")
	if left := status(t, standby).Partitions; len(left) != 1 {
		t.Errorf("partitions: %+v", left)
	}
	requireRestorable(t, standby, "gone", deletionsIn(t, standby)[0].Command)
}

func TestUpgradedMirrorKeepsItsCopiesWithoutALimit(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets, noHistory)
	source := mirrorTopics(t, standby, "in", "changelog")
	asUpgraded(t, standby)
	recreateAtSource(t, source, "changelog")
	awaitEnd(t, standby, "changelog", 0, 1)
	requireRestorable(t, standby, "changelog", deletionsIn(t, standby)[0].Command)

	spec := mirrorconfig.Spec{Name: "new", Bootstrap: []string{standby.Addr}}
	must.NoError(t, standby.Mirrors().Create(harness.Context(t), spec))
	for name, want := range map[string]time.Duration{"m": -time.Millisecond, "new": 7 * 24 * time.Hour} {
		e, _ := standby.Image().Mirror(name)
		settings := &harness.Config(t, t.TempDir()).Mirror
		if got := mirrorconfig.Duration(mirrorconfig.KeptRetention(e.Record, settings)); got != want {
			t.Errorf("mirror %s keeps its copies for %s, want %s", name, got, want)
		}
	}
}

func TestCopyThatCannotBeSavedStays(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	standby := startStandby(t, fewOffsets, harness.WithDir(dir), harness.WithSetting("mirror.rpo.ms", "200"))
	source := mirrorTopics(t, standby, "in", "changelog")
	obstacle := filepath.Join(dir, "history", "set-aside")
	must.NoError(t, os.MkdirAll(filepath.Dir(obstacle), 0o755), os.WriteFile(obstacle, nil, 0o644))
	recreateAtSource(t, source, "changelog")
	awaitSyncError(t, standby, "cannot set the copy of changelog aside")
	awaitNote(t, standby, verdict.Fail, "recreated")
	if p := statusOf(t, standby, "changelog", 0); p.End != 3 {
		t.Fatalf("the old copy is gone: %+v", p)
	}
	must.NoError(t, os.Remove(obstacle))
	awaitEnd(t, standby, "changelog", 0, 1)
}

func awaitSyncError(t *testing.T, standby *harness.Broker, text string) {
	t.Helper()
	harness.Eventually(t, "a sync reports "+text, func() bool {
		d, err := standby.Mirrors().Describe(harness.Context(t), "m")
		return err == nil &&
			slices.ContainsFunc(d.Syncs, func(s mirrorstatus.SyncHealth) bool { return strings.Contains(s.Error, text) })
	})
}

func TestRecreatingEveryTopicIsHeld(t *testing.T) {
	t.Parallel()
	for _, decision := range []string{"failover", "accept"} {
		t.Run(decision, func(t *testing.T) {
			t.Parallel()
			standby := startStandby(t, fewOffsets)
			source := mirrorTopics(t, standby, "a", "b")
			recreateAtSource(t, source, "a")
			awaitEnd(t, standby, "a", 0, 1)
			recreateAtSource(t, source, "b")
			awaitNote(t, standby, verdict.Fail, "appears to have lost its state")
			awaitReason(t, standby, "b", 0, core.TopicIDMismatch)
			if decision == "accept" {
				operate(t, standby).run("mirror", "accept-removals", "m", "--yes")
				awaitEnd(t, standby, "b", 0, 1)
				awaitReady(t, standby)
				return
			}
			requireText(t, strings.Join(failover(t, standby).Message, " "), "lack their records: a.")
			if got := standby.Consume(t, "b", 0, 0, 3); got[0] != "old" {
				t.Errorf("the held topic has %q", got)
			}
			requireRestorable(t, standby, "a", deletionsIn(t, standby)[0].Command)
		})
	}
}

// The broker that the mirror uses says that the topic does not exist, while the others have it.
func TestOneBrokersStaleMetadataSetsNothingAside(t *testing.T) {
	t.Parallel()
	k, client := newKfake(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "t", "other"))
	produceTo(t, client, "t", 0, "v")
	admin := kadm.NewClient(client)
	truth, err := kmsg.NewPtrMetadataRequest().RequestWith(harness.Context(t), client)
	must.NoError(t, err)
	standby := startStandby(t, harness.WithSetting("mirror.kept.retention.ms", "10000"))
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs()[:1]})
	awaitEnd(t, standby, "t", 0, 1)
	var asked, stale atomic.Int32
	stale.Store(-1)
	k.ControlKey(int16(kmsg.Metadata), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		wanted := req.(*kmsg.MetadataRequest).Topics
		if wanted == nil {
			stale.Store(k.CurrentNode())
		}
		isOther := stale.Load() >= 0 && stale.Load() != k.CurrentNode()
		if len(wanted) != 1 || *wanted[0].Topic != "t" || !isOther {
			return nil, nil, false
		}
		asked.Add(1)
		resp := *truth
		resp.Version = req.GetVersion()
		return &resp, nil, true
	})
	_, err = admin.DeleteTopic(harness.Context(t), "t")
	must.NoError(t, err)
	harness.Eventually(t, "the other brokers have been asked three times", func() bool { return asked.Load() >= 6 })
	if p := statusOf(t, standby, "t", 0); !p.Kept || len(messagesOf(standby, eventlog.TopicSetAside)) > 0 {
		t.Errorf("the copy has left: %+v", p)
	}

	alterSettings(t, standby, "mirror.kept.retention.ms", "0")
	since := asked.Load()
	harness.Eventually(t, "the copy is overdue", func() bool {
		return asked.Load() >= since+12 || len(messagesOf(standby, eventlog.KeptCopyDropped)) > 0
	})
	if dropped := messagesOf(standby, eventlog.KeptCopyDropped); len(dropped) > 0 {
		t.Errorf("the copy has expired: %q", dropped)
	}
}

func TestMirrorContinuesAfterAGapAndExpiresTheOlderRecords(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets, noHistory)
	source := mirrorTopics(t, standby, "t")
	standby.Stop(t)
	source.Produce(t, "t", 0, "missed", "missed", "new")
	var start kadm.Offsets
	start.AddOffset("t", 0, 5, -1)
	_, err := source.Admin(t).DeleteRecords(harness.Context(t), start)
	must.NoError(t, err)
	standby = standby.Restart(t)
	awaitEnd(t, standby, "t", 0, 6)
	awaitReady(t, standby)
	entries, err := standby.Vault().List()
	if events := messagesOf(standby, string(core.GapAccepted)); err != nil || len(entries) != 1 || len(events) != 1 {
		t.Fatalf("the vault has %+v (%v), and the events are %q", entries, err, events)
	}
	alterSettings(t, standby, "mirror.kept.retention.ms", "0")
	harness.Eventually(t, "the older records expire", func() bool { return standby.Vault().Usage().Entries == 0 })
}

func TestMirrorWithItsOwnRetentionStopsAtAGap(t *testing.T) {
	t.Parallel()
	standby := startStandby(t, fewOffsets, noHistory, harness.WithSetting("mirror.retention.ms", "-1"))
	source := mirrorTopics(t, standby, "t")
	standby.Stop(t)
	source.Produce(t, "t", 0, "missed", "new")
	deleteRecordsOf(t, source, "t", 4)
	standby = standby.Restart(t)
	if p := awaitReason(t, standby, "t", 0, core.SourceGap); p.Start != 0 || p.End != 3 {
		t.Errorf("the older records have left: %+v", p)
	}
	alterSettings(t, standby, "gap.policy", "continue")
	awaitEnd(t, standby, "t", 0, 5)
}

func TestGapPolicyFailAppliesToTheTopicsOfAJoin(t *testing.T) {
	t.Parallel()
	const join, repartition = "app-j-subscription-response-topic", "app-repartition"
	for key, value := range map[string]string{"gap.policy": "fail", "mirror.retention.ms": "-1"} {
		standby := startStandby(t, fewOffsets, noHistory, harness.WithSetting(key, value))
		source := mirrorTopics(t, standby, join, repartition)
		standby.Stop(t)
		for _, topic := range []string{join, repartition} {
			source.Produce(t, topic, 0, "missed", "new")
			deleteRecordsOf(t, source, topic, 4)
		}
		standby = standby.Restart(t)
		awaitEnd(t, standby, repartition, 0, 5)
		if key == "gap.policy" {
			awaitReason(t, standby, join, 0, core.SourceGap)
		} else {
			awaitEnd(t, standby, join, 0, 5)
		}
	}
}

func TestNewTopicFailsNoCheckWithinTheRPO(t *testing.T) {
	t.Parallel()
	k, client := newKfake(t, kfake.NumBrokers(1), kfake.SeedTopics(1, "old"))
	standby := startStandby(t)
	mirrorOf(t, standby, mirrorconfig.Spec{Bootstrap: k.ListenAddrs()})
	awaitEnd(t, standby, "old", 0, 0)
	k.ControlKey(int16(kmsg.ListOffsets), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		in := req.(*kmsg.ListOffsetsRequest)
		if len(in.Topics) != 1 || in.Topics[0].Topic != "new" {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: "new",
			Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: int16(errcode.NotLeaderOrFollower)}}}}
		return resp, nil, true
	})
	_, err := kadm.NewClient(client).CreateTopic(harness.Context(t), 1, 1, nil, "new")
	must.NoError(t, err)
	awaitReasonText(t, standby, "new", string(core.SourceLeaderMoved))
	dataFails := func() bool {
		st, err := standby.Mirrors().StatusEverywhere(harness.Context(t), "m")
		must.NoError(t, err)
		return slices.ContainsFunc(st.Readiness, func(n verdict.Note) bool {
			return n.Area == verdict.Data && n.Level == verdict.Fail
		})
	}
	if dataFails() {
		t.Error("a topic that is seconds old fails the check")
	}
	alterSettings(t, standby, "mirror.rpo.ms", "1")
	harness.Eventually(t, "it fails once the topic is older than the RPO", dataFails)
}

func TestSetAsideCopyOutlivesANode(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	c := harness.StartCluster(t, 3, append(slices.Clone(quick), fewOffsets, noHistory)...)
	standby := c.Nodes[1]
	source := mirrorTopics(t, standby, "in", "changelog")
	leader := c.AwaitISR(t, "changelog", three...).Leader
	recreateAtSource(t, source, "changelog")
	harness.Eventually(t, "the copy is set aside", func() bool { return len(deletionsIn(t, standby)) == 1 })
	awaitEnd(t, standby, "changelog", 0, 1)
	c.Nodes[leader].Stop(t)
	standby = c.Nodes[leader%3+1]
	harness.Eventually(t, "the groups have coordinators", func() bool {
		_, err := standby.Admin(t).FetchOffsets(harness.Context(t), "old.app")
		return err == nil
	})
	requireRestorable(t, standby, "changelog", deletionsIn(t, standby)[0].Command)
}
