package e2e

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/rewind"
	reports "tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// outage is a mirror of topic t, whose source goes on writing after the failover.
type outage struct {
	t            *testing.T
	src, standby *harness.Broker
	op           *operator
}

// quickWatch also has Kafka's tail saved in the background, at any point of a test.
var quickWatch = harness.WithSetting("mirror.watch.source.ms", "50")

func newOutage(t *testing.T, settings map[string]string, mirrored string, here ...harness.Option) *outage {
	o := &outage{t: t, src: sourceAsKafka(t, harness.WithSetting("log.cleaner.backoff.ms", "50"))}
	o.standby = startStandby(t, append([]harness.Option{harness.WithSetting("mirror.watch.source.ms", "600000")}, here...)...)
	o.src.CreateTopic(t, "t", 1, settings)
	end := writePairs(t, o.src, "t", mirrored)
	// If the offsets topic appeared later, a failover could come before the standby has read it.
	must.NoError(t, o.src.Admin(t).FindGroupCoordinators(harness.Context(t), "listener").Error())
	mirrorOf(t, o.standby, mirrorconfig.Spec{Bootstrap: []string{o.src.Addr}})
	o.op = operate(t, o.standby)
	awaitEnd(t, o.standby, "t", 0, int64(end))
	return o
}

// awaitConfirmed waits until the standby has read the source's offsets, and a failover would set no group back.
func awaitConfirmed(t *testing.T, standby *harness.Broker, op *operator) {
	t.Helper()
	op.run("mirror", "wait", "m")
	harness.Eventually(t, "the fetches have confirmed the offsets", func() bool { return setsNoGroupBack(t, standby) })
}

func setsNoGroupBack(t *testing.T, standby *harness.Broker) bool {
	return len(standby.Mirrors().Rewinds().Preview(harness.Context(t), rewind.Scope{Mirror: "m"})) == 0
}

func (o *outage) failOver() {
	awaitConfirmed(o.t, o.standby, o.op)
	o.op.run("mirror", "failover", "m", "--yes")
}

// returnAsRecommended returns the preview's text, and leaves the operator connected to the source.
func (o *outage) returnAsRecommended() string {
	preview, _, _ := o.op.try("mirror", "return", "m", "--dry-run")
	plans := printedPlan.FindAllStringSubmatch(preview, -1)
	if len(plans) == 0 {
		o.t.Fatalf("no plan in:\n%s", preview)
	}
	o.op.run("mirror", "return", "m", "--yes", "--plan", plans[len(plans)-1][1])
	o.op.args = append(o.op.args[:2], "--bootstrap", o.src.Addr)
	return preview
}

// rebuild returns t, and leaves its tail to a replay.
func (o *outage) rebuild() {
	o.op.run("mirror", "return", "m", "--yes", "--rebuild", "t", "--no-deliver")
	o.op.args = append(o.op.args[:2], "--bootstrap", o.src.Addr)
}

func (o *outage) replay(flags ...string) {
	o.op.run(append([]string{"vault", "replay", "--return", "m", "--yes"}, flags...)...)
}

func (o *outage) want(b *harness.Broker, want string) {
	o.t.Helper()
	if got := strings.Join(readPairs(o.t, b, "t", 0), " "); got != want {
		o.t.Errorf("the topic has %s, want %s", got, want)
	}
}

func (o *outage) saveAndReplayHere(flags ...string) {
	o.op.run("mirror", "save-tail", "m")
	id, _ := entryOf(o.t, o.op, "t", "SOURCE_TAIL")
	o.op.run(append([]string{"vault", "replay", id, "--yes"}, flags...)...)
}

func TestAReplayKeepsATransactionWholeThatTheFailoverSplit(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	producer, ctx := o.src.Client(t, kgo.TransactionalID("ledger")), harness.Context(t)
	write := func(key string) {
		must.NoError(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Key: []byte(key), Value: []byte("1")}).FirstErr())
	}
	must.NoError(t, producer.BeginTransaction())
	write("debit")
	awaitEnd(t, o.standby, "t", 0, 2)
	o.failOver()
	write("credit")
	must.NoError(t, producer.EndTransaction(ctx, kgo.TryCommit))
	readPairs(t, o.src, "t", 0) // waits for the marker
	o.saveAndReplayHere("--with-output")
	o.want(o.standby, "a=0 debit=1 credit=1")
}

func TestAReviewCopyDoesNotLetAPurgeDeleteTheTail(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.rebuild()
	id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
	o.op.run("vault", "replay", id, "--topic", "review", "--create", "--yes")
	o.op.try("vault", "purge", "--replayed", "--yes")
	o.replay()
	o.want(o.src, "a=0 b=tail")
}

func TestAReturnDoesNotDoubleATailThatWasReplayedHere(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	writePairs(t, o.standby, "t", "c=new")
	o.saveAndReplayHere()
	o.returnAsRecommended()
	o.replay()
	o.want(o.src, "a=0 c=new b=tail")
}

// sendSame writes the only record of an idempotent producer to t, and returns the offset that follows it.
func sendSame(t *testing.T, b *harness.Broker, producer types.ProducerID, at time.Time) int64 {
	t.Helper()
	builder := batch.NewBuilder(batch.BuilderOptions{Producer: &batch.Producer{ID: producer}})
	builder.Append(types.Millis(at.UnixMilli()), []byte("same"), []byte("1"))
	raw, err := builder.Build()
	must.NoError(t, err)
	response := produceRaw(t, rawClient(t, b), "t", 0, -1, raw)
	if response.ErrorCode != 0 {
		t.Fatalf("the write fails with code %d", response.ErrorCode)
	}
	return response.BaseOffset + 1
}

func TestAReplayLeavesOutWhatAProducerRetriedAfterTheFailover(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ acknowledged, want string }{
		"at its own offset": {"", "same=1 same=1 same=1"},
		"at another offset": {"b=tail", "same=1 same=1 b=tail same=1"},
	} {
		t.Run(name, func(t *testing.T) {
			o, at := newOutage(t, nil, ""), time.Now()
			sendSame(t, o.src, 901, at)
			awaitEnd(t, o.standby, "t", 0, 1)
			o.failOver()
			writePairs(t, o.src, "t", c.acknowledged)
			sendSame(t, o.src, 902, at) // retried
			sendSame(t, o.src, 903, at) // an equal record that was not
			sendSame(t, o.standby, 902, at)
			o.rebuild()
			o.replay("--any-order")
			o.want(o.src, c.want)
			if _, state := entryOf(t, o.op, "t", "SOURCE_TAIL"); state != "replayed" {
				t.Errorf("the entry is %s", state)
			}
		})
	}
}

func TestAReturnToATopicThatKafkaHasRecreated(t *testing.T) {
	t.Parallel()
	compacted := map[string]string{"cleanup.policy": "compact"}
	o := newOutage(t, compacted, "a=old b=old y=old z=old", quickWatch)
	o.failOver()
	_, err := o.src.Admin(t).DeleteTopic(harness.Context(t), "t")
	must.NoError(t, err)
	o.src.CreateTopic(t, "t", 1, compacted)
	writePairs(t, o.src, "t", "a=kafka b= y=kafka c=kafka")
	writePairs(t, o.standby, "t", "y=here")
	o.awaitUncounted("t")
	if preview := o.returnAsRecommended(); !strings.Contains(preview, "recreated") {
		t.Errorf("the preview does not name the recreation:\n%s", preview)
	}
	o.replay()
	wantLastValues(t, o.src, "t", "a=kafka c=kafka y=here z=old")
}

func (o *outage) awaitUncounted(topics string) {
	harness.Eventually(o.t, "the status names "+topics, func() bool {
		said, _ := o.op.run("mirror", "status", "m", "-o", "json")
		return strings.Contains(said, "never mirrored: "+topics+".") && !strings.Contains(said, "No record exists only there")
	})
}

func TestTheStatusNamesWhatKafkaCreatedAfterTheLastContact(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0", quickWatch)
	o.failOver()
	o.src.CreateTopic(t, "late", 1, nil)
	_, err := o.src.Admin(t).UpdatePartitions(harness.Context(t), 2, "t")
	must.NoError(t, err)
	o.awaitUncounted("late, t")
	if out, said, _ := o.op.try("mirror", "save-tail", "m", "--dry-run"); !strings.Contains(out+said, "late, t") {
		t.Errorf("save-tail does not name them: %s%s", out, said)
	}
}

func TestALaterReturnKeepsWhatAnEarlierOneLeftToReplay(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.src.CreateTopic(t, "u", 1, nil)
	awaitEnd(t, o.standby, "u", 0, int64(writePairs(t, o.src, "u", "a=0")))
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.op.run("mirror", "return", "m", "--yes", "--topic", "t", "--rebuild", "t", "--no-deliver")
	o.op.run("mirror", "return", "m", "--yes")
	o.op.args = append(o.op.args[:2], "--bootstrap", o.src.Addr)
	o.replay()
	o.want(o.src, "a=0 b=tail")
	if said, _ := o.op.run("mirror", "return", "m", "--status"); !strings.Contains(said, "No unmirrored record is left") {
		t.Errorf("after the replay: %s", said)
	}
}

func TestATailThatAGroupHasSkippedStaysProtected(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	commit(t, o.src.Admin(t), "readers", "t", 1)
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	commit(t, o.standby.Admin(t), "readers", "t", int64(writePairs(t, o.standby, "t", "c=new")))
	o.op.run("mirror", "return", "m", "--yes", "--append", "t", "--no-deliver")
	o.op.args = append(o.op.args[:2], "--bootstrap", o.src.Addr)
	harness.Eventually(t, "the returned records are confirmed", func() bool {
		list, _ := o.op.run("vault", "list")
		return strings.Contains(list, "replayed")
	})
	id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
	operate(t, o.standby).fails("vault", "replay", id, "--yes") // the standby is read-only, and its own copy delivers nothing
	o.op.run("vault", "purge", "--replayed", "--yes")
	o.op.run("vault", "replay", "--return", "m", "--yes")
	o.want(o.src, "a=0 b=tail c=new b=tail")
}

func TestAReplayOfAKeptTailLeavesOutWhatAProducerRetried(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		isSavedBetween, isRetried bool
		want                      string
	}{
		"one of two equal records": {isRetried: true, want: "a=0 b=tail same=1 same=1 c=new same=1 b=tail same=1"},
		"one of two equal records in two entries": {
			isSavedBetween: true, isRetried: true, want: "a=0 b=tail same=1 same=1 c=new same=1 b=tail same=1",
		},
		"an equal record in a later entry is no retry": {
			isSavedBetween: true, want: "a=0 b=tail same=1 same=1 c=new b=tail same=1 same=1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, at := newOutage(t, nil, "a=0"), time.Now()
			commit(t, o.src.Admin(t), "readers", "t", 1)
			o.failOver()
			writePairs(t, o.src, "t", "b=tail")
			sendSame(t, o.src, 901, at)
			if c.isSavedBetween {
				o.op.run("mirror", "save-tail", "m")
			}
			sendSame(t, o.src, 902, at)
			end := int64(writePairs(t, o.standby, "t", "c=new"))
			if c.isRetried {
				end = sendSame(t, o.standby, 902, at)
			}
			commit(t, o.standby.Admin(t), "readers", "t", end)
			o.op.run("mirror", "return", "m", "--yes", "--append", "t", "--no-deliver")
			o.op.args = append(o.op.args[:2], "--bootstrap", o.src.Addr)
			for range 2 {
				o.op.run("vault", "replay", "--return", "m", "--any-order", "--yes")
				o.want(o.src, c.want)
			}
		})
	}
}

func TestAReturnsStatusStopsAskingToWaitForACompleteStandby(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	o.op.run("mirror", "return", "m", "--yes")
	harness.Eventually(t, "the status has no step that waits", func() bool {
		said, _ := o.op.run("mirror", "return", "m", "--status")
		return strings.Contains(said, "Copied and verified") && !strings.Contains(said, "mirror wait")
	})
}

func TestTheCopiesOfAForcedAbortAreNoSplitBrain(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0", quickWatch)
	o.failOver()
	writePairs(t, o.standby, "t", "b=new c=new")
	o.op.run("mirror", "return", "m", "--yes", "--copy-only")
	o.op.try("mirror", "return", "m", "--yes", "--abort", "--force")
	checked := func(since time.Time) (p reports.PartitionStatus) {
		harness.Eventually(t, "the source has been checked", func() bool {
			var st reports.Status
			o.op.json(&st, "mirror", "status", "m")
			p = st.Partitions[0]
			return p.OldSource != nil && int64(p.OldSource.SeenAt) > since.UnixMilli()
		})
		return p
	}
	checked(time.Now())
	if p := checked(time.Now()); p.OldSource.Unmirrored > 0 {
		t.Errorf("the copies count as unmirrored: %+v", p.OldSource)
	}
	writePairs(t, o.src, "t", "d=stray")
	checked(time.Now())
	if p := checked(time.Now()); p.OldSource.Unmirrored == 0 {
		t.Error("a write to the source is not noticed")
	}
}

func TestTheTailsOfTwoRebuildsAreBothReplayed(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.op.run("mirror", "return", "m", "--yes", "--rebuild", "t", "--no-deliver", "--copy-only")
	o.op.run("mirror", "return", "m", "--yes", "--abort")
	writePairs(t, o.src, "t", "c=stray d=stray")
	o.rebuild()
	o.replay()
	o.want(o.src, "a=0 b=tail c=stray d=stray")
}

func TestAReplayToAnotherClusterIsNoRecovery(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.rebuild()
	id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
	o.op.args = append(o.op.args[:2], "--bootstrap", harness.StartBroker(t).Addr)
	o.op.run("vault", "replay", id, "--create", "--yes")
	if _, state := entryOf(t, o.op, "t", "SOURCE_TAIL"); state != "protected" {
		t.Errorf("the entry is %s", state)
	}
}

func TestADeletedTopicsTailIsNotReplayedIntoItsSuccessor(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.op.run("mirror", "return", "m", "--yes", "--rebuild", "t", "--no-deliver")
	o.op.run("mirror", "wait", "m")
	o.failOver()
	_, err := o.standby.Admin(t).DeleteTopic(harness.Context(t), "t")
	must.NoError(t, err)
	o.standby.CreateTopic(t, "t", 1, nil)
	writePairs(t, o.standby, "t", "c=new")
	o.returnAsRecommended()
	o.replay()
	o.want(o.src, "c=new")
}

func TestThePrintedReplayDeliversADeletedTopicsTail(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	_, err := o.standby.Admin(t).DeleteTopic(harness.Context(t), "t")
	must.NoError(t, err)
	o.standby.CreateTopic(t, "other", 1, nil)
	o.returnAsRecommended()
	var before, after reports.ReturnStatus
	o.op.json(&before, "mirror", "return", "m", "--status")
	if len(before.Owed) != 1 {
		t.Fatalf("the status lists %+v", before.Owed)
	}
	id := before.Owed[0].Entry
	if _, complaint, _ := o.op.try("vault", "purge", id, "--yes"); !strings.Contains(complaint, "may be the only copy") {
		t.Errorf("a purge without --force says %q", complaint)
	}
	o.op.run("vault", "replay", id, "--create", "--yes")
	o.want(o.src, "b=tail")
	o.op.json(&after, "mirror", "return", "m", "--status")
	purged, _ := o.op.run("vault", "purge", "--replayed", "--yes")
	if len(after.Owed) > 0 || !strings.Contains(purged, id) {
		t.Errorf("the status lists %+v, and the purge says %q", after.Owed, purged)
	}
}

func TestTheLaterValueWinsAfterASplitBrain(t *testing.T) {
	t.Parallel()
	o := newOutage(t, map[string]string{"cleanup.policy": "compact"}, "a=0 b=0 c=0")
	buffered := &kgo.Record{Topic: "t", Key: []byte("c"), Value: []byte("buffered"), Timestamp: time.Now().Add(-time.Minute)}
	o.failOver()
	must.NoError(t, o.standby.Client(t).ProduceSync(harness.Context(t), buffered).FirstErr())
	for _, step := range []struct {
		to    *harness.Broker
		words string
	}{{o.standby, "a=here b=here"}, {o.src, "a=kafka b= c=kafka d=kafka"}, {o.standby, "d=here"}} {
		began := time.Now().UnixMilli()
		harness.Eventually(t, "the clock has advanced", func() bool { return time.Now().UnixMilli() > began })
		writePairs(t, step.to, "t", step.words)
	}
	o.returnAsRecommended()
	o.replay()
	wantLastValues(t, o.src, "t", "a=kafka c=kafka d=here")
	id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
	o.op.run("vault", "replay", id, "--again", "--yes")
	wantLastValues(t, o.src, "t", "a=kafka c=kafka d=here")
}

func TestAWriteAfterTheReturnWinsWhateverItsTimestamp(t *testing.T) {
	t.Parallel()
	o := newOutage(t, map[string]string{"cleanup.policy": "compact"}, "a=0")
	o.failOver()
	eventTime := time.Now()
	harness.Eventually(t, "the clock has advanced", func() bool { return time.Now().UnixMilli() > eventTime.UnixMilli() })
	writePairs(t, o.src, "t", "a=tail")
	o.rebuild()
	derived := &kgo.Record{Topic: "t", Key: []byte("a"), Value: []byte("after"), Timestamp: eventTime}
	must.NoError(t, o.src.Client(t).ProduceSync(harness.Context(t), derived).FirstErr())
	o.replay()
	wantLastValues(t, o.src, "t", "a=after")
}

func TestAReplayToAnotherMirrorsSourceIsNoRecovery(t *testing.T) {
	t.Parallel()
	o, other := newOutage(t, nil, "a=0"), harness.StartBroker(t)
	other.CreateTopic(t, "u", 1, nil)
	o.op.run("mirror", "create", "other", "--source", other.Addr, "--topics", "u")
	o.op.run("mirror", "wait", "other")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.op.run("mirror", "save-tail", "m")
	id, _ := entryOf(t, o.op, "t", "SOURCE_TAIL")
	o.op.args = append(o.op.args[:2], "--bootstrap", other.Addr)
	o.op.run("vault", "replay", id, "--create", "--yes")
	if _, state := entryOf(t, o.op, "t", "SOURCE_TAIL"); state != "protected" {
		t.Errorf("the entry is %s", state)
	}
}

func TestTheTailOfAnEarlierAppendIsNotReplayedAfterARecopy(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	commit(t, o.src.Admin(t), "readers", "t", 1)
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.op.run("mirror", "save-tail", "m")
	commit(t, o.standby.Admin(t), "readers", "t", int64(writePairs(t, o.standby, "t", "c=new d=new")))
	_, err := o.standby.Admin(t).DeleteRecords(harness.Context(t), kadm.Offsets{"t": {0: {Topic: "t", At: 2}}})
	must.NoError(t, err)
	o.returnAsRecommended()
	writePairs(t, o.src, "t", "e=later")
	_, err = o.src.Admin(t).DeleteRecords(harness.Context(t), kadm.Offsets{"t": {0: {Topic: "t", At: 2}}})
	must.NoError(t, err)
	o.op.run("mirror", "wait", "m")
	o.failOver()
	writePairs(t, o.src, "t", "f=tail")
	o.rebuild()
	o.replay()
	if got := strings.Join(readPairs(t, o.src, "t", 2), " "); got != "d=new e=later f=tail" {
		t.Errorf("the topic has %s", got)
	}
}

func TestTheTailOfAnEarlierAppendIsNotReplayed(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	commit(t, o.src.Admin(t), "readers", "t", 1)
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	commit(t, o.standby.Admin(t), "readers", "t", int64(writePairs(t, o.standby, "t", "c=new")))
	o.returnAsRecommended()
	awaitEnd(t, o.standby, "t", 0, int64(writePairs(t, o.src, "t", "d=later")))
	_, err := o.src.Admin(t).DeleteRecords(harness.Context(t), kadm.Offsets{"t": {0: {Topic: "t", At: 3}}})
	must.NoError(t, err)
	harness.Eventually(t, "the standby has deleted them too", func() bool {
		starts, err := o.standby.Admin(t).ListStartOffsets(harness.Context(t), "t")
		return err == nil && starts["t"][0].Offset == 3
	})
	o.failOver()
	writePairs(t, o.src, "t", "e=tail")
	o.rebuild()
	o.replay()
	if got := strings.Join(readPairs(t, o.src, "t", 3), " "); got != "d=later e=tail" {
		t.Errorf("the topic has %s", got)
	}
}

func TestARetryAtItsOwnOffsetDoesNotHideTheRestOfTheTail(t *testing.T) {
	t.Parallel()
	o, at := newOutage(t, map[string]string{"cleanup.policy": "compact"}, "a=0"), time.Now()
	retry := func(b *harness.Broker) {
		r := &kgo.Record{Topic: "t", Key: []byte("r"), Value: []byte("1"), Timestamp: at}
		must.NoError(t, b.Client(t).ProduceSync(harness.Context(t), r).FirstErr())
	}
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	retry(o.src)
	writePairs(t, o.src, "t", "c=tail")
	writePairs(t, o.standby, "t", "hot=1")
	retry(o.standby)
	writePairs(t, o.standby, "t", "hot=2 hot=3")
	o.rebuild()
	o.op.run("topic", "alter", "t", "--config", "segment.ms=10", "--config", "min.cleanable.dirty.ratio=0")
	awaitExpiry(t, o.src, "t", "hot=2")
	o.replay()
	wantLastValues(t, o.src, "t", "a=0 b=tail c=tail hot=3 r=1")
}

func TestARepeatedReplayFindsItsRecordsBelowTheirOldOffsets(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	producer, ctx := o.src.Client(t, kgo.TransactionalID("aborter")), harness.Context(t)
	must.NoError(t, producer.BeginTransaction())
	for range 5 {
		must.NoError(t, producer.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("aborted")}).FirstErr())
	}
	must.NoError(t, producer.EndTransaction(ctx, kgo.TryAbort))
	harness.Eventually(t, "the marker is written", func() bool {
		ends, err := o.src.Admin(t).ListEndOffsets(ctx, "t")
		return err == nil && ends["t"][0].Offset == 7
	})
	writePairs(t, o.standby, "t", "c=new")
	o.op.run("mirror", "return", "m", "--yes", "--append", "t", "--copy-only")
	o.op.run("mirror", "return", "m", "--yes", "--abort")
	writePairs(t, o.src, "t", "d=stray e=stray")
	o.rebuild()
	var st reports.ReturnStatus
	o.op.json(&st, "mirror", "return", "m", "--status")
	o.op.run("vault", "replay", st.Unrecovered[0].Entry, "--to-offset", "9", "--yes")
	o.replay()
	o.want(o.src, "a=0 c=new d=stray e=stray")
}

func TestADeletedTopicsTailIsNotCarriedPastAnAbortedReturn(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail")
	o.op.run("mirror", "return", "m", "--yes", "--rebuild", "t", "--no-deliver")
	o.op.run("mirror", "wait", "m")
	o.failOver()
	o.op.run("mirror", "return", "m", "--yes", "--copy-only")
	o.op.run("mirror", "return", "m", "--yes", "--abort")
	_, err := o.standby.Admin(t).DeleteTopic(harness.Context(t), "t")
	must.NoError(t, err)
	o.standby.CreateTopic(t, "t", 1, nil)
	writePairs(t, o.standby, "t", "c=new")
	o.returnAsRecommended()
	o.replay()
	o.want(o.src, "c=new")
}

func TestAReplayHereCountsAlthoughSomeRecordsAreRetried(t *testing.T) {
	t.Parallel()
	o, at := newOutage(t, nil, "a=0"), time.Now()
	o.failOver()
	for b, first := range map[*harness.Broker]string{o.src: "c=tail", o.standby: "d=new"} {
		writePairs(t, b, "t", first)
		sendSame(t, b, 901, at)
	}
	o.saveAndReplayHere()
	o.want(o.standby, "a=0 d=new same=1 c=tail")
	if _, state := entryOf(t, o.op, "t", "SOURCE_TAIL"); state != "replayed" {
		t.Errorf("the entry is %s", state)
	}
}

// listenerWithOwnSends writes Kafka's tail as a Spring application does, whose one producer copies t to out and also sends
// records of its own there.
func (o *outage) listenerWithOwnSends() {
	t, ctx := o.t, harness.Context(o.t)
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(o.src.Addr), kgo.TransactionalID("pooled"),
		kgo.ConsumerGroup("listener"), kgo.ConsumeTopics("t"))
	must.NoError(t, err)
	defer session.Close()
	transact := func(key string) {
		must.NoError(t, session.Begin())
		must.NoError(t, session.ProduceSync(ctx, &kgo.Record{Topic: "out", Key: []byte(key), Value: []byte("1")}).FirstErr())
		if committed, err := session.End(ctx, kgo.TryCommit); !committed {
			t.Fatalf("the transaction of %s was aborted: %v", key, err)
		}
	}
	for _, key := range []string{"b", "c"} {
		writePairs(t, o.src, "t", key+"=tail")
		must.NoError(t, session.PollFetches(ctx).Err())
		transact("derived-" + key)
		transact("own-" + key)
	}
}

func TestAReplayTakesOnlyTheTransactionsThatConsumedNothing(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.mixedTail()
	preview := o.returnAsRecommended()
	o.want(o.src, "a=0 b=tail c=tail")
	o.replay() // it has nothing to add, and neither has a replay by id
	id, _ := entryOf(t, o.op, "out", "SOURCE_TAIL")
	o.op.run("vault", "replay", id, "--yes")
	if got := strings.Join(readPairs(t, o.src, "out", 0), " "); got != "a=0 own-b=1 own-c=1" {
		t.Errorf("the output has %s, after the preview:\n%s", got, preview)
	}
}

func TestThePreviewCountsTheRecordsThatWouldFollowNewerOnes(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "a=tail b=tail a=tail c=tail")
	writePairs(t, o.standby, "t", "a=new c=new d=new")
	preview, details := o.op.run("mirror", "return", "m", "--rebuild", "t", "--any-order", "--dry-run", "-o", "wide")
	plans := printedPlan.FindAllStringSubmatch(details, -1)
	if !strings.Contains(preview+details, "t (3)") || len(plans) != 2 {
		t.Fatal(preview, details)
	}
	result, _ := o.op.run("mirror", "return", "m", "--yes", "--plan", plans[1][1])
	o.want(o.src, "a=0 a=new c=new d=new")
	if !strings.Contains(result, "vault replay --return m") {
		t.Errorf("the plan that keeps the order does not name what it leaves:\n%s", result)
	}
}

func TestTheTailOfATopicThatKafkaHasRecreatedWithOnePartitionIsPlacedByItsKeys(t *testing.T) {
	t.Parallel()
	const partitions, keys = 5, 30
	o := newOutage(t, nil, "a=0")
	write := func(value string) {
		producer := o.src.Client(t, kgo.RecordPartitioner(kgo.StickyKeyPartitioner(nil)))
		for n := range keys {
			record := &kgo.Record{Topic: "orders", Key: fmt.Append(nil, n), Value: []byte(value)}
			must.NoError(t, producer.ProduceSync(harness.Context(t), record).FirstErr())
			if value == "mirrored" {
				awaitEnd(t, o.standby, "orders", record.Partition, record.Offset+1)
			}
		}
	}
	o.src.CreateTopic(t, "orders", partitions, map[string]string{"cleanup.policy": "compact"})
	write("mirrored")
	o.failOver()
	removeAtSource(t, o.src, "orders")
	o.src.CreateTopic(t, "orders", 1, nil)
	write("tail")
	o.returnAsRecommended()
	o.replay()
	reader, last := o.src.Client(t, kgo.ConsumeTopics("orders")), map[string]string{}
	for read := 0; read < 2*keys; {
		fetches := reader.PollFetches(harness.Context(t))
		must.NoError(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			read++
			last[string(r.Key)] = string(r.Value)
			if want := kgo.StickyKeyPartitioner(nil).ForTopic("").Partition(r, partitions); int(r.Partition) != want {
				t.Errorf("key %s has %q in partition %d, want %d", r.Key, r.Value, r.Partition, want)
			}
		}
	}
	if slices.Contains(slices.Collect(maps.Values(last)), "mirrored") {
		t.Errorf("the last values are %v", last)
	}
}

func TestAReturnDoesNotCombineTwoHistoriesOfSchemas(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.src.CreateTopic(t, "_schemas", 1, map[string]string{"cleanup.policy": "compact"})
	awaitEnd(t, o.standby, "_schemas", 0, int64(writePairs(t, o.src, "_schemas", "first=1")))
	if out, _ := o.op.run("mirror", "failover", "m", "--yes"); !strings.Contains(out, "_schemas may lack") {
		t.Errorf("the failover does not warn:\n%s", out)
	}
	// The registration had been made before the failover, and was not mirrored.
	unmirrored := &kgo.Record{Topic: "_schemas", Key: []byte("orders"), Value: []byte("2"), Timestamp: time.Now().Add(-time.Minute)}
	must.NoError(t, o.src.Client(t).ProduceSync(harness.Context(t), unmirrored).FirstErr())
	writePairs(t, o.standby, "_schemas", "payments=2")
	o.returnAsRecommended()
	o.replay()
	wantLastValues(t, o.src, "_schemas", "first=1 payments=2")
	if out, _ := o.op.run("mirror", "return", "m", "--status"); !strings.Contains(out, "redefine the ids") {
		t.Errorf("the status does not name the tail:\n%s", out)
	}
}

func TestAReplayBringsBackASavedTailThatKafkaHasDeleted(t *testing.T) {
	t.Parallel()
	o := newOutage(t, nil, "a=0")
	o.failOver()
	writePairs(t, o.src, "t", "b=tail c=tail")
	writePairs(t, o.standby, "t", "d=new")
	o.op.run("mirror", "save-tail", "m")
	_, err := o.src.Admin(t).DeleteRecords(harness.Context(t), kadm.Offsets{"t": {0: {Topic: "t", At: 2}}})
	must.NoError(t, err)
	o.returnAsRecommended()
	o.replay()
	o.replay()
	if got := strings.Join(readPairs(t, o.src, "t", 2), " "); got != "b=tail c=tail" { // the rebuild has put d=new at offset 1
		t.Errorf("the topic has %s", got)
	}
}
