package tokafka

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

const (
	roundTrip = 80 * time.Millisecond
	// fewTopics fill the lanes of a node once, and manyTopics three times.
	fewTopics, manyTopics = 16, 48
)

// stopwatch has the virtual time that each step of an operation has taken.
type stopwatch map[string]time.Duration

func (s stopwatch) time(step string, run func()) {
	began := time.Now()
	run()
	s[step] = time.Since(began)
}

// wantSharedRoundTrips runs a scenario with few and with many topics. Partitions are read and copied 16 at a time, so
// a further topic costs a fraction of a round trip. One sequential request for each topic or group exceeds that.
func wantSharedRoundTrips(t *testing.T, scenario func(p *pair, topics []string, watch stopwatch)) {
	t.Parallel()
	watches := map[int]stopwatch{fewTopics: {}, manyTopics: {}}
	t.Run("topics", func(t *testing.T) {
		for n, watch := range watches {
			t.Run(fmt.Sprint(n), func(t *testing.T) {
				inBubble(t, layout{delay: roundTrip / 2}, func(_ *testing.T, p *pair) { scenario(p, p.mirrorTopics(n), watch) })
			})
		}
	})
	for step, few := range watches[fewTopics] {
		many := watches[manyTopics][step]
		t.Logf("the %s takes %s with %d topics and %s with %d", step, few, fewTopics, many, manyTopics)
		if many-few >= (manyTopics-fewTopics)*roundTrip {
			t.Errorf("the %s takes a round trip for each topic", step)
		}
	}
}

// mirrorTopics mirrors topics with one record, each of which a group of the same name has read.
func (p *pair) mirrorTopics(n int) (topics []string) {
	for i := range n {
		topics = append(topics, fmt.Sprintf("orders-%02d", i))
		p.kafka.createTopic(topics[i], 1, week)
	}
	p.kafka.advance(topics, "a", 1)
	p.startMirror(topics...)
	return topics
}

// advance writes a record to each topic, and commits an offset for the topic's group.
func (b *node) advance(topics []string, value string, offset int64) {
	var records []*kgo.Record
	for _, name := range topics {
		records = append(records, &kgo.Record{Topic: name, Value: []byte(value)})
	}
	check(b.t, b.client.ProduceSync(b.t.Context(), records...).FirstErr())
	for _, name := range topics {
		b.commit(name, name, offset)
	}
}

func (p *pair) wantEach(topics []string, offset int64, records ...string) {
	p.t.Helper()
	for _, name := range topics {
		p.kafka.wantRecords(name, records...)
		p.kafka.wantOffset(name, name, offset)
	}
}

// writeOnBothSides fails over, and writes to both clusters.
func (p *pair) writeOnBothSides(topics []string) {
	p.failOver()
	p.kafka.advance(topics, "tail", 1)
	p.here.advance(topics, "b", 2)
}

// spoil writes a bad record to each topic, and returns a time before that.
func (p *pair) spoil(topics []string) (before string) {
	time.Sleep(20 * time.Second)
	before = status.TimeText(types.Millis(time.Now().UnixMilli()))
	time.Sleep(20 * time.Second)
	p.kafka.advance(topics, "bad", 2)
	p.awaitMirrored(topics...)
	return before
}

func TestARebuildOfManyTopicsSharesItsRoundTrips(t *testing.T) {
	wantSharedRoundTrips(t, func(p *pair, topics []string, watch stopwatch) {
		p.writeOnBothSides(topics)
		var plan status.ReturnPlan
		watch.time("preview", func() { plan = p.preview(status.ReturnRequest{}) })
		_, err := p.here.Mirrors().Returns().Start(p.t.Context(), mirror, status.ReturnRequest{Plan: plan.Recommendation.Plan})
		check(p.t, err)
		watch.time("return", func() { p.awaitEnd(meta.ReturnDone, "") })
		p.wantEach(topics, 2, "a", "b", "tail")
	})
}

func TestAReturnThatCreatesAndGrowsManyTopicsSharesItsRoundTrips(t *testing.T) {
	wantSharedRoundTrips(t, func(p *pair, topics []string, watch stopwatch) {
		p.failOver()
		_, err := p.here.admin.CreatePartitions(p.t.Context(), 1, topics...)
		check(p.t, err)
		var added []string
		for i, name := range topics {
			added = append(added, "new-"+name)
			p.here.createTopic(added[i], 1, week)
		}
		p.here.advance(topics, "b", 2)
		p.here.advance(added, "c", 1)
		watch.time("planning", func() { p.startReturn(status.ReturnRequest{}) })
		watch.time("return", func() { p.awaitEnd(meta.ReturnDone, "") })
		p.wantEach(topics, 2, "a", "b")
		p.wantEach(added, 1, "c")
	})
}

func TestTheAbortOfARebuildOfManyTopicsSharesItsRoundTrips(t *testing.T) {
	wantSharedRoundTrips(t, func(p *pair, topics []string, watch stopwatch) {
		p.writeOnBothSides(topics)
		wait := p.loseKafkaIn(meta.ReturnPreparing)
		p.startReturn(status.ReturnRequest{Rebuild: topics})
		wait()
		check(p.t, p.abortReturn(false))
		p.endFaults()
		watch.time("abort", func() { p.awaitEnd(meta.ReturnAborted, "") })
		p.wantEach(topics, 1, "a", "tail")
	})
}

func TestARestoreOfManyTopicsSharesItsRoundTrips(t *testing.T) {
	wantSharedRoundTrips(t, func(p *pair, topics []string, watch stopwatch) {
		request := status.SourceRestoreRequest{At: p.spoil(topics), Replace: topics}
		watch.time("planning", func() { p.startRestore(request) })
		watch.time("restore", func() { p.awaitEnd(meta.ReturnDone, "") })
		p.wantEach(topics, 1, "a")
		watch.time("finish", func() {
			p.startRestore(status.SourceRestoreRequest{Finish: true})
			p.awaitEnd(meta.ReturnDone, "")
		})
	})
}

func TestTheAbortOfARestoreOfManyTopicsSharesItsRoundTrips(t *testing.T) {
	wantSharedRoundTrips(t, func(p *pair, topics []string, watch stopwatch) {
		abort := func(step string, request status.SourceRestoreRequest) {
			wait := p.loseKafkaIn(meta.ReturnVerifying)
			p.startRestore(request)
			wait()
			p.abortRestore(false)
			p.endFaults()
			watch.time(step, func() { p.awaitEnd(meta.ReturnAborted, "") })
		}
		at := p.spoil(topics)
		abort("removal of copies", status.SourceRestoreRequest{At: at, Topics: topics, Prefix: "old."})
		abort("undo", status.SourceRestoreRequest{At: at, Replace: topics})
		p.wantEach(topics, 2, "a", "bad")
		if slices.ContainsFunc(topics, func(name string) bool { return p.kafka.hasTopic("old." + name) }) {
			p.t.Error("a copy is left at Kafka")
		}
	})
}

func TestManyGroupsShareTheRoundTripsOfTheCutover(t *testing.T) {
	const groups = 800
	inBubble(t, layout{delay: roundTrip / 2}, func(t *testing.T, p *pair) {
		topic := p.mirrorTopics(1)[0]
		p.failOver()
		for i := range groups {
			p.here.commit(fmt.Sprint(i), topic, 1)
		}
		p.startReturn(status.ReturnRequest{})
		ret := p.awaitEnd(meta.ReturnDone, "")
		if pause := time.Duration(ret.OpenedAt-ret.FencedAt) * time.Millisecond; pause > 50*roundTrip {
			t.Errorf("writes were paused for %s", pause)
		}
		for i := range groups {
			p.kafka.wantOffset(fmt.Sprint(i), topic, 1)
		}
	})
}

func TestARecordThatArrivesBetweenTwoBatchesOfARebuildIsNotDeleted(t *testing.T) {
	inBubble(t, layout{delay: roundTrip / 2}, func(t *testing.T, p *pair) {
		topics := p.mirrorTopics(5)
		p.writeOnBothSides(topics)
		first := p.kafka.topicID(topics[0])
		p.startReturn(status.ReturnRequest{Rebuild: topics})
		await(t, "the first topic is deleted", func() bool { return p.kafka.topicID(topics[0]) != first })
		p.kafka.advance(topics[4:], "late", 1)
		p.awaitEnd(meta.ReturnPreparing, meta.HaltInterference)
		p.wantEach(topics[1:4], 1, "a", "tail")
		p.wantEach(topics[4:], 1, "a", "tail", "late")
	})
}

func TestAPreviewReportsItsProgress(t *testing.T) {
	inBubble(t, layout{delay: roundTrip}, func(t *testing.T, p *pair) {
		p.writeOnBothSides(p.mirrorTopics(fewTopics + 1))
		step := func() string {
			text, _ := p.here.Mirrors().Returns().PlanningStep(mirror)
			return text
		}
		var steps []string
		stop := p.every(roundTrip, func(context.Context) { steps = append(steps, step()) })
		p.preview(status.ReturnRequest{})
		stop()
		wantText(t, steps, "comparing the logs, 16 of 17 partitions")
		wantText(t, steps, "asking Kafka to validate the topics")
		if step() != "" {
			t.Errorf("the finished preview is still %s", step())
		}
	})
}
