package tokafka

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/test/fixture/relay"
)

var restorePhases = []meta.ReturnPhase{
	meta.RestoreStaging, meta.ReturnSaving, meta.ReturnPreparing, meta.ReturnCopying, meta.ReturnVerifying,
	meta.ReturnRestoring, meta.ReturnMirroring,
}

// mistake mirrors a topic and a bad record, and returns the request that undoes that record. Kafka has deleted
// the records below start by then.
func (p *pair) mistake(start int64) status.SourceRestoreRequest {
	p.kafka.createTopic("orders", 2, week)
	p.kafka.produce("orders", "a", "b", "c")
	p.kafka.deleteRecords("orders", start)
	p.kafka.commit("readers", "orders", 2)
	p.startMirror("orders")
	time.Sleep(20 * time.Second)
	at := status.TimeText(types.Millis(time.Now().UnixMilli()))
	time.Sleep(20 * time.Second)
	p.kafka.produce("orders", "bad")
	p.kafka.commit("readers", "orders", 4)
	p.awaitMirrored("orders")
	return status.SourceRestoreRequest{At: at, Replace: []string{"orders"}}
}

func (p *pair) wantRestored() {
	p.t.Helper()
	p.awaitEnd(meta.ReturnDone, "")
	p.kafka.wantRecords("orders", "a", "b", "c")
	p.kafka.wantOffset("readers", "orders", 2)
	p.awaitMirrored("orders")
	st, err := p.here.Mirrors().Returns().ToSource().Status(p.t.Context(), mirror)
	check(p.t, err)
	if len(st.Unrecovered) != 1 || st.Unrecovered[0].Records != 1 {
		p.t.Errorf("the records to replay are %+v, want the bad one", st.Unrecovered)
	}
	p.startRestore(status.SourceRestoreRequest{Finish: true})
	p.awaitEnd(meta.ReturnDone, "")
	p.wantSettings("orders", week)
}

func (p *pair) wantUnchanged() {
	p.t.Helper()
	p.awaitEnd(meta.ReturnAborted, "")
	p.kafka.wantRecords("orders", "a", "b", "c", "bad")
	p.kafka.wantOffset("readers", "orders", 4)
	p.wantSettings("orders", week)
	p.awaitMirrored("orders")
}

func TestARestoreSurvivesARestartInEachPhase(t *testing.T) {
	eachPhase(t, restorePhases, func(_ *testing.T, p *pair, phase meta.ReturnPhase) {
		request := p.mistake(0)
		wait := p.loseKafkaIn(phase)
		p.startRestore(request)
		wait()
		p.restartStandby()
		p.wantRestored()
	})
}

func TestARestoreIsAbortedInEachPhase(t *testing.T) {
	eachPhase(t, restorePhases, func(_ *testing.T, p *pair, phase meta.ReturnPhase) {
		request := p.mistake(0)
		wait := p.loseKafkaIn(phase)
		p.startRestore(request)
		wait()
		p.abortRestore(false)
		p.endFaults()
		if phase != meta.ReturnMirroring {
			p.wantUnchanged()
			return
		}
		p.awaitEnd(meta.ReturnAborted, "") // the source is complete, and stays so
		p.kafka.wantRecords("orders", "a", "b", "c")
		p.here.wantRecords("orders", "a", "b", "c", "bad")
	})
}

func TestAnUndoSurvivesARestartInEachPhase(t *testing.T) {
	eachPhase(t, restorePhases[1:], func(t *testing.T, p *pair, phase meta.ReturnPhase) {
		request := p.mistake(0)
		wait := p.loseKafkaIn(meta.ReturnVerifying)
		p.startRestore(request)
		wait()
		p.abortRestore(false)
		wait = p.loseKafkaIn(phase)
		wait()
		if !p.operation().IsUndoing() {
			t.Fatal("the earlier topic is not being put back")
		}
		p.restartStandby()
		p.wantUnchanged()
	})
}

func TestAForcedAbortOfARestoreKeepsTheStandbysCopy(t *testing.T) {
	eachPhase(t, restorePhases, func(_ *testing.T, p *pair, phase meta.ReturnPhase) {
		request := p.mistake(0)
		wait := p.loseKafkaIn(phase)
		p.startRestore(request)
		wait()
		p.abortRestore(true)
		p.awaitEnd(meta.ReturnAborted, "")
		p.here.wantRecords("orders", "a", "b", "c", "bad")
	})
}

func TestAnAbortRemovesATopicThatTheRestoreHasAdded(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := status.SourceRestoreRequest{At: p.mistake(0).At, Topics: []string{"orders"}, Prefix: "old."}
		wait := p.loseKafkaIn(meta.ReturnVerifying)
		p.startRestore(request)
		wait()
		p.abortRestore(false)
		p.endFaults()
		p.wantUnchanged()
		if p.kafka.hasTopic("old.orders") {
			t.Error("the added topic stays")
		}
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("old.orders", "a", "b", "c")
		p.kafka.wantOffset("old.readers", "old.orders", 2)
	})
}

func TestARestoreOfOffsetsAndItsAbort(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		request := status.SourceRestoreRequest{At: p.mistake(0).At, Groups: []string{"readers"}}
		wait := p.loseKafkaAfter(kmsg.OffsetCommit)
		p.startRestore(request)
		wait()
		p.kafka.wantOffset("readers", "orders", 2)
		p.abortRestore(false)
		p.endFaults()
		p.wantUnchanged()
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantOffset("readers", "orders", 2)
	})
}

func TestARestoreStartsOverAfterAStrayProducer(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		request := p.mistake(0)
		wait := p.loseKafkaIn(meta.ReturnCopying)
		p.startRestore(request)
		wait()
		p.kafka.produce("orders", "stray")
		p.endFaults()
		p.awaitEnd(meta.ReturnCopying, meta.HaltInterference)
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "b", "c")
	})
}

func TestARejectedRehearsalDeletesNothing(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request, before := p.mistake(0), p.kafka.topicID("orders")
		p.startRestore(request)
		p.rejectSettings(kerr.PolicyViolation, func(r alteredResource, _ alteredConfig) bool { return r.ResourceName != "orders" })
		p.awaitEnd(meta.RestoreStaging, meta.HaltRehearsal)
		p.abortRestore(false)
		p.wantUnchanged()
		if p.kafka.topicID("orders") != before {
			t.Error("the topic was deleted")
		}
	})
}

func TestAnAbortLeavesALimitThatSomebodyElseHasLifted(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := p.mistake(1)
		wait := p.loseKafkaIn(meta.RestoreStaging)
		p.startRestore(request)
		wait()
		_, err := p.kafka.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}}, "orders")
		check(t, err)
		p.abortRestore(false)
		p.endFaults()
		p.awaitEnd(meta.ReturnAborted, "")
		p.wantSettings("orders", map[string]string{"retention.ms": "-1"})
	})
}

func (p *pair) wantRemoved(toReplay, toReview int64) {
	p.t.Helper()
	st, err := p.here.Mirrors().Returns().ToSource().Status(p.t.Context(), mirror)
	check(p.t, err)
	if recordsIn(st.Unrecovered) != toReplay || recordsIn(st.ToReview) != toReview {
		p.t.Errorf("want %d records in %+v, and %d in %+v", toReplay, st.Unrecovered, toReview, st.ToReview)
	}
}

// aSecondLater returns a request that is no repetition of another, and restores the same records.
func aSecondLater(t *testing.T, request status.SourceRestoreRequest) status.SourceRestoreRequest {
	at, err := time.Parse(time.RFC3339Nano, request.At)
	check(t, err)
	request.At = status.TimeText(types.Millis(at.Add(time.Second).UnixMilli()))
	return request
}

func recordsIn(tails []status.SavedTail) (records int64) {
	for _, t := range tails {
		records += t.Records
	}
	return records
}

func TestARestoreOffersAllRecordsOfARecreatedTopic(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		inFlight := &kgo.Record{Topic: "orders", Value: []byte("in flight"), Timestamp: time.Now()}
		request := p.mistake(0)
		p.kafka.deleteTopic("orders")
		p.kafka.createTopic("orders", 2, week)
		p.kafka.client.PurgeTopicsFromClient("orders")
		p.kafka.produce("orders", "x")
		check(t, p.kafka.client.ProduceSync(t.Context(), inFlight).FirstErr())
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "b", "c")
		p.wantRemoved(3, 0) // including the bad one
	})
}

func TestASecondRestoreDoesNotOfferWhatTheFirstHasWritten(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		request := p.mistake(0)
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.awaitMirrored("orders")
		p.kafka.client.PurgeTopicsFromClient("orders")
		p.kafka.produce("orders", "later", "still later")
		p.startRestore(aSecondLater(p.t, request))
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "a", "b", "c")
		p.wantRemoved(2, 0)
	})
}

func TestARestoreKnowsTheSettingsOfATopicFromItsCreationOn(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"mirror.config.sync.ms": "600000"}}, func(_ *testing.T, p *pair) {
		p.mistake(0)
		settings := map[string]string{"message.timestamp.type": "CreateTime"} // equal to the default
		p.kafka.createTopic("later", 1, settings)
		p.kafka.produce("later", "a")
		time.Sleep(20 * time.Second)
		at := status.TimeText(types.Millis(time.Now().UnixMilli()))
		time.Sleep(20 * time.Second)
		p.kafka.produce("later", "bad")
		p.startRestore(status.SourceRestoreRequest{At: at, Replace: []string{"later"}})
		p.awaitEnd(meta.ReturnDone, "")
		p.startRestore(status.SourceRestoreRequest{Finish: true})
		p.awaitEnd(meta.ReturnDone, "")
		p.wantSettings("later", settings)
	})
}

// writeBeforeDeletion sends the smallest possible batch just before Kafka deletes orders. It returns the outcome.
func (p *pair) writeBeforeDeletion(request status.SourceRestoreRequest) error {
	outcome, old := make(chan error, 1), p.kafka.topicID("orders")
	p.front.Intercept(func(key kmsg.Key, _ func() (kmsg.Request, error)) relay.Treatment {
		if key == kmsg.DeleteTopics && p.operation().Phase == meta.ReturnPreparing && p.kafka.topicID("orders") == old {
			outcome <- p.kafka.client.ProduceSync(p.t.Context(), &kgo.Record{Topic: "orders"}).FirstErr()
		}
		return relay.Treatment{}
	})
	p.startRestore(request)
	p.awaitEnd(meta.ReturnDone, "")
	return <-outcome
}

func TestARestoreRejectsTheSmallestBatchBeforeTheDeletion(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		if err := p.writeBeforeDeletion(p.mistake(0)); !errors.Is(err, kerr.MessageTooLarge) {
			t.Errorf("the write just before the deletion: %v", err)
		}
		p.wantRestored()
	})
}

func TestAnAbortGivesAFrozenTopicItsCompressionBack(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := p.mistake(0)
		_, err := p.kafka.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "compression.type", Value: new("lz4")}}, "orders")
		check(t, err)
		before := p.kafka.settingsOf("orders")
		isFrozen := func() bool { return p.kafka.settingsOf("orders")["compression.type"] == "gzip" }
		p.front.Intercept(func(kmsg.Key, func() (kmsg.Request, error)) relay.Treatment { return relay.Treatment{Drop: isFrozen()} })
		p.startRestore(request)
		await(t, "the topic is frozen", isFrozen)
		p.abortRestore(false)
		p.endFaults()
		p.awaitEnd(meta.ReturnAborted, "")
		p.wantSettings("orders", before)
		p.kafka.wantRecords("orders", "a", "b", "c", "bad")
	})
}

func TestARestoreNeedsNoFenceIfAPolicyWeakensItsFreeze(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := p.mistake(0)
		p.rejectSettings(kerr.PolicyViolation, func(_ alteredResource, c alteredConfig) bool {
			return c.Value != nil && *c.Value == "gzip"
		})
		plan, err := p.here.Mirrors().Returns().ToSource().Preview(t.Context(), mirror, request)
		check(t, err)
		wantText(t, plan.Blockers, "--no-fence")
		request.SkipFence = true
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		if notes := strings.Join(p.operation().Notes, "\n"); !strings.Contains(notes, "does not allow compression.type=gzip on orders") {
			t.Errorf("the notes are %s", notes)
		}
		p.wantRestored()
	})
}
