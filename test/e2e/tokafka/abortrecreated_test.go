package tokafka

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

func TestAnAbortLeavesTheSettingsOfARecreatedTopicAlone(t *testing.T) {
	inBubble(t, layout{delay: 40 * time.Millisecond}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.startMirror("orders")
		p.failOver()
		p.here.produce("orders", "b")
		longer := []kadm.AlterConfig{{Name: "retention.ms", Value: new("1209600000")}}
		_, err := p.here.admin.AlterTopicConfigs(t.Context(), longer, "orders")
		check(t, err)
		p.startReturn(status.ReturnRequest{})
		own := map[string]string{"retention.ms": "-1"}
		p.kafka.deleteTopic("orders") // before the return's first request arrives
		p.kafka.createTopic("orders", 1, own)
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.wantSettings("orders", own)
	})
}

// recreateIn starts a restore, and has somebody else recreate its topic in a phase. Kafka stays out of its reach.
func (p *pair) recreateIn(phase meta.ReturnPhase, request status.SourceRestoreRequest, topic string) {
	wait := p.loseKafkaIn(phase)
	p.startRestore(request)
	wait()
	p.kafka.deleteTopic(topic)
	p.kafka.createTopic(topic, 2, week)
}

func TestTheAbortOfARestoreCommitsNothingOnARecreatedTopic(t *testing.T) {
	for name, records := range map[string][]string{"empty": nil, "written": {"other"}} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) {
				request := p.mistake(0)
				check(t, p.here.Mirrors().Pause(t.Context(), mirror))
				time.Sleep(time.Second)
				p.kafka.produce("orders", "unmirrored") // so the abort cannot put the topic back
				p.recreateIn(meta.ReturnCopying, request, "orders")
				p.kafka.produce("orders", records...)
				p.abortRestore(false)
				p.endFaults()
				wantText(t, p.awaitEnd(meta.ReturnAborted, "").Notes, "no offsets on these topics")
				p.kafka.wantOffset("readers", "orders", -1)
				p.wantSettings("orders", week)
			})
		})
	}
}

func TestTheAbortOfARestoreDoesNotDeleteARecreatedCopy(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request := status.SourceRestoreRequest{At: p.mistake(0).At, Topics: []string{"orders"}, Prefix: "old."}
		p.recreateIn(meta.ReturnCopying, request, "old.orders")
		p.abortRestore(false)
		p.endFaults()
		p.awaitEnd(meta.ReturnAborted, "")
		p.wantSettings("old.orders", week)
	})
}

func TestARestoreCommitsNothingOnATopicThatIsRecreatedAfterItsCopy(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.recreateIn(meta.ReturnRestoring, p.mistake(0), "orders")
		p.endFaults()
		p.awaitEnd(meta.ReturnMirroring, meta.HaltOutcome)
		p.kafka.wantOffset("readers", "orders", -1)
	})
}

func TestARebuildCommitsNothingOnATopicThatIsRecreatedDuringItsCopy(t *testing.T) {
	inBubble(t, distant, func(t *testing.T, p *pair) {
		topics := p.mirrorTopics(1)
		p.writeOnBothSides(topics)
		p.kafka.commit("only-at-kafka", topics[0], 1)
		p.startReturn(status.ReturnRequest{Rebuild: topics, NoDeliver: true})
		await(t, "the records are copied", func() bool {
			st, err := p.here.Mirrors().Returns().Status(t.Context(), mirror)
			return err == nil && st.Verified == 2
		})
		p.kafka.deleteTopic(topics[0])
		p.kafka.createTopic(topics[0], 1, week)
		await(t, "the copy has ended", func() bool { return p.operation().Phase == meta.ReturnVerifying })
		p.kafka.wantOffset("only-at-kafka", topics[0], -1)
	})
}

func TestAnAbortBeforeTheRebuildLeavesARecreatedTopicAlone(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.kafka.createTopic("orders", 1, week)
		p.kafka.produce("orders", "a")
		p.kafka.commit("readers", "orders", 1)
		p.startMirror("orders")
		p.failOver()
		p.kafka.produce("orders", "tail")
		p.here.produce("orders", "b")
		wait := p.loseKafkaIn(meta.ReturnSaving)
		p.startReturn(status.ReturnRequest{Rebuild: []string{"orders"}})
		wait()
		own := map[string]string{"retention.ms": "-1"}
		p.kafka.deleteTopic("orders")
		p.kafka.createTopic("orders", 1, own)
		p.kafka.produce("orders", "other")
		check(t, p.abortReturn(false))
		p.endFaults()
		p.awaitEnd(meta.ReturnAborted, "")
		p.wantSettings("orders", own)
		p.kafka.wantOffset("readers", "orders", -1)
	})
}
