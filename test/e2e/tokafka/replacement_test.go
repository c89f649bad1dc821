package tokafka

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// every repeats an action until the test ends or stop is called.
func (p *pair) every(interval time.Duration, action func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	var work sync.WaitGroup
	work.Go(func() {
		for ticks := time.Tick(interval); ctx.Err() == nil; <-ticks {
			action(ctx)
		}
	})
	stop = func() {
		cancel()
		work.Wait()
	}
	p.t.Cleanup(stop)
	return stop
}

// runAutoCreation is a client near Kafka that has a missing topic created with one partition more.
func (p *pair) runAutoCreation(topic string) {
	p.every(50*time.Millisecond, func(ctx context.Context) {
		if !p.kafka.hasTopic(topic) {
			_, _ = p.kafka.admin.CreateTopic(ctx, 3, 1, nil, topic) // it may lose the race
		}
	})
}

// runTopicOperator keeps a topic's retention at a week.
func (p *pair) runTopicOperator(topic string, interval time.Duration) (stop func()) {
	return p.every(interval, func(ctx context.Context) {
		declared := []kadm.AlterConfig{{Name: "retention.ms", Value: new(week["retention.ms"])}}
		_, _ = p.kafka.admin.AlterTopicConfigs(ctx, declared, topic) // the topic may be missing
	})
}

var distant = layout{delay: 75 * time.Millisecond}

func TestADistantRebuildLeavesNoTimeForAutoCreation(t *testing.T) {
	inBubble(t, distant, func(_ *testing.T, p *pair) {
		p.stayWithAllModes()
		p.runAutoCreation("rebuilt")
		p.startReturn(allModes)
		p.wantReturned()
	})
}

func TestADistantReplacementLeavesNoTimeForAutoCreation(t *testing.T) {
	inBubble(t, distant, func(_ *testing.T, p *pair) {
		request := p.mistake(0)
		p.runAutoCreation("orders")
		p.startRestore(request)
		p.wantRestored()
	})
}

func TestATopicOperatorHaltsARestoreBeforeTheDeletion(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		request, before := p.mistake(1), p.kafka.topicID("orders")
		pause := p.runTopicOperator("orders", 5*time.Second)
		p.startRestore(request)
		p.awaitEnd(meta.RestoreStaging, meta.HaltSettings)
		if p.kafka.topicID("orders") != before {
			t.Error("the topic was deleted")
		}
		p.wantSettings("orders", week)
		pause()
		p.startRestore(request)
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("orders", "b", "c")
	})
}

func TestStrimzisOperatorHaltsARebuildBeforeTheDeletion(t *testing.T) {
	strimzi := map[string]string{
		"listeners": "REPLICATION-9091://" + behindRelay, "advertised.listeners": "REPLICATION-9091://" + kafkaAddress,
		"listener.security.protocol.map": "REPLICATION-9091:PLAINTEXT", "inter.broker.listener.name": "REPLICATION-9091",
	}
	inBubble(t, layout{kafka: strimzi}, func(t *testing.T, p *pair) {
		p.stayWithAllModes()
		before := p.kafka.topicID("rebuilt")
		p.runTopicOperator("rebuilt", 2*time.Minute)
		p.startReturn(allModes)
		p.awaitEnd(meta.ReturnSaving, meta.HaltSettings)
		if p.kafka.topicID("rebuilt") != before {
			t.Error("the topic was deleted")
		}
		p.startReturn(status.ReturnRequest{Accept: []string{"unrehearsed:rebuilt"}})
		p.wantReturned()
	})
}

func TestAnAbortEndsTheSearchForATopicOperator(t *testing.T) {
	inBubble(t, layout{here: map[string]string{"mirror.config.sync.ms": "1000"}}, func(t *testing.T, p *pair) {
		p.startRestore(p.mistake(1))
		await(t, "the retention is lifted", func() bool { return p.kafka.settingsOf("orders")["retention.ms"] == "-1" })
		time.Sleep(5 * time.Second)
		if got := p.here.settingsOf("orders")["retention.ms"]; got != week["retention.ms"] {
			t.Errorf("the standby has copied the temporary retention.ms=%s", got)
		}
		wait := p.loseKafkaIn(meta.RestoreStaging)
		wait()
		p.abortRestore(false)
		p.restartStandby()
		p.awaitEnd(meta.ReturnAborted, "")
		p.wantSettings("orders", week)
	})
}
