package tokafka

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

var (
	beforeCutover = []meta.ReturnPhase{
		meta.ReturnSaving, meta.ReturnPreparing, meta.ReturnCopying, meta.ReturnVerifying, meta.ReturnDraining,
	}
	returnPhases = append(beforeCutover, meta.ReturnRestoring, meta.ReturnMirroring)

	week = map[string]string{"retention.ms": "604800000"}
	// compacted topics get temporary settings even for a short copy.
	compacted = map[string]string{"cleanup.policy": "compact", "segment.ms": "3600000"}

	allModes = status.ReturnRequest{Append: []string{"appended"}, Rebuild: []string{"rebuilt"}, NoDeliver: true}
)

// stayWithAllModes fails over, and leaves a topic for each mode of a return.
func (p *pair) stayWithAllModes() {
	for topic, settings := range map[string]map[string]string{"continued": compacted, "appended": week, "rebuilt": week} {
		p.kafka.createTopic(topic, 2, settings)
		p.kafka.produce(topic, "a", "b")
		p.kafka.commit("readers", topic, 1)
	}
	p.startMirror("continued", "appended", "rebuilt")
	p.failOver()
	p.kafka.produce("appended", "tail")
	p.kafka.produce("rebuilt", "tail")
	p.here.createTopic("created", 1, week)
	p.here.produce("created", "a", "b")
	for _, topic := range []string{"continued", "appended", "rebuilt", "created"} {
		p.here.produce(topic, "c", "d")
		p.here.commit("readers", topic, 3)
	}
}

// wantReturned requires the result of a return after stayWithAllModes. more are the later records of continued.
func (p *pair) wantReturned(more ...string) {
	p.t.Helper()
	p.awaitEnd(meta.ReturnDone, "")
	p.kafka.wantRecords("continued", append([]string{"a", "b", "c", "d"}, more...)...)
	p.kafka.wantOffset("readers", "continued", 3)
	p.wantSettings("continued", compacted)
	p.kafka.wantRecords("appended", "a", "b", "tail", "c", "d")
	p.kafka.wantOffset("readers", "appended", 4)
	p.wantSettings("appended", week)
	for _, topic := range []string{"rebuilt", "created"} {
		p.kafka.wantRecords(topic, "a", "b", "c", "d")
		p.kafka.wantOffset("readers", topic, 3)
		p.wantSettings(topic, week)
	}
	st, err := p.here.Mirrors().Returns().Status(p.t.Context(), mirror)
	check(p.t, err)
	var left []string
	for _, tail := range st.Unrecovered {
		left = append(left, fmt.Sprint(tail.Topic, " ", tail.Records))
	}
	if !slices.Equal(left, []string{"appended 1", "rebuilt 1"}) {
		p.t.Errorf("the tails to replay are %+v, want those of appended and rebuilt", st.Unrecovered)
	}
	p.awaitMirrored("continued", "appended", "rebuilt", "created")
}

func eachPhase(t *testing.T, phases []meta.ReturnPhase, test func(*testing.T, *pair, meta.ReturnPhase)) {
	t.Parallel()
	for _, phase := range phases {
		t.Run(string(phase), func(t *testing.T) {
			inBubble(t, layout{}, func(t *testing.T, p *pair) { test(t, p, phase) })
		})
	}
}

func TestAReturnSurvivesARestartInEachPhase(t *testing.T) {
	eachPhase(t, returnPhases, func(_ *testing.T, p *pair, phase meta.ReturnPhase) {
		p.stayWithAllModes()
		wait := p.loseKafkaIn(phase)
		p.startReturn(allModes)
		wait()
		p.restartStandby()
		p.wantReturned()
	})
}

func TestAReturnIsAbortedInEachPhaseAndRepeated(t *testing.T) {
	eachPhase(t, beforeCutover, func(t *testing.T, p *pair, phase meta.ReturnPhase) {
		p.stayWithAllModes()
		wait := p.loseKafkaIn(phase)
		p.startReturn(allModes)
		wait()
		check(t, p.abortReturn(false))
		await(t, "clients can write without Kafka", func() bool { return p.here.isWritable("continued") })
		p.here.produce("continued", "e")
		p.endFaults()
		p.awaitEnd(meta.ReturnAborted, "")
		p.wantSettings("continued", compacted)
		for _, topic := range []string{"continued", "appended", "rebuilt"} {
			p.kafka.wantOffset("readers", topic, 1)
		}
		p.startReturn(allModes)
		p.wantReturned("e")
	})
}

func TestAnAbortPutsBackTheOffsetsOfAFailedCutover(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithAllModes()
		respondTo(p, kmsg.OffsetFetch, func(r *kmsg.OffsetFetchRequest) kmsg.Response {
			if p.operation().Phase != meta.ReturnDraining {
				return nil
			}
			return r.ResponseKind() // the committed offsets cannot be read back
		})
		p.startReturn(allModes)
		await(t, "the cutover times out", func() bool {
			return p.operation().HaltCode == meta.HaltTimeout && p.operation().Phase == meta.ReturnVerifying
		})
		p.kafka.wantOffset("readers", "continued", 3)
		p.here.produce("continued", "e")
		check(t, p.abortReturn(false))
		p.awaitEnd(meta.ReturnAborted, "")
		p.kafka.wantOffset("readers", "continued", 1)
		p.kafka.wantOffset("readers", "created", -1)
	})
}

func TestAReturnCannotBeAbortedOnceKafkaIsThePrimary(t *testing.T) {
	eachPhase(t, returnPhases[len(beforeCutover):], func(t *testing.T, p *pair, phase meta.ReturnPhase) {
		p.stayWithAllModes()
		wait := p.loseKafkaIn(phase)
		p.startReturn(allModes)
		wait()
		if p.abortReturn(false) == nil {
			t.Fatal("the abort is accepted")
		}
		p.endFaults()
		p.wantReturned()
	})
}

func TestAForcedAbortOfAReturnNeedsNoKafka(t *testing.T) {
	eachPhase(t, returnPhases, func(t *testing.T, p *pair, phase meta.ReturnPhase) {
		p.stayWithAllModes()
		wait := p.loseKafkaIn(phase)
		p.startReturn(allModes)
		wait()
		check(t, p.abortReturn(true))
		p.awaitEnd(meta.ReturnAborted, "")
		p.here.produce("rebuilt", "e")
		p.here.wantRecords("rebuilt", "a", "b", "c", "d", "e")
	})
}

func TestARepeatedReturnWritesNothingTwice(t *testing.T) {
	inBubble(t, layout{}, func(t *testing.T, p *pair) {
		p.stayWithAllModes()
		p.startReturn(allModes)
		p.startReturn(allModes)
		first := p.awaitEnd(meta.ReturnDone, "")
		p.startReturn(allModes)
		p.wantReturned()
		if p.operation().ID != first.ID {
			t.Error("the command has started another return")
		}
		p.failOver()
		p.here.produce("continued", "e")
		p.startReturn(status.ReturnRequest{})
		p.awaitEnd(meta.ReturnDone, "")
		p.kafka.wantRecords("continued", "a", "b", "c", "d", "e")
		p.kafka.wantRecords("appended", "a", "b", "tail", "c", "d")
	})
}

func TestAStrayProducerHaltsAReturn(t *testing.T) {
	inBubble(t, layout{}, func(_ *testing.T, p *pair) {
		p.stayWithAllModes()
		wait := p.loseKafkaIn(meta.ReturnCopying)
		p.startReturn(allModes)
		wait()
		p.kafka.produce("continued", "stray")
		p.endFaults()
		p.awaitEnd(meta.ReturnCopying, meta.HaltInterference)
		p.here.produce("continued", "e")
	})
}

func TestASegmentAgeThatCannotBePutBack(t *testing.T) {
	halted := func(p *pair) {
		p.stayWithAllModes()
		p.rejectSettings(kerr.PolicyViolation, func(_ alteredResource, c alteredConfig) bool {
			return p.operation().Prepared && c.Name == "segment.ms" && c.Value != nil && *c.Value == compacted["segment.ms"]
		})
		p.startReturn(allModes)
		p.awaitEnd(meta.ReturnCopying, meta.HaltRefused)
	}
	onlyItStays := func(t *testing.T, p *pair, ret *meta.Return) {
		wantText(t, ret.Notes, "segment.ms of continued")
		p.wantSettings("continued", map[string]string{"cleanup.policy": "compact", "segment.ms": "315360000000"})
	}
	t.Parallel()
	t.Run("accepted", func(t *testing.T) {
		inBubble(t, layout{}, func(t *testing.T, p *pair) {
			halted(p)
			p.startReturn(status.ReturnRequest{Accept: []string{"mismatch"}})
			onlyItStays(t, p, p.awaitEnd(meta.ReturnDone, ""))
		})
	})
	t.Run("aborted", func(t *testing.T) {
		inBubble(t, layout{}, func(t *testing.T, p *pair) {
			halted(p)
			check(t, p.abortReturn(false))
			onlyItStays(t, p, p.awaitEnd(meta.ReturnAborted, ""))
		})
	})
	t.Run("allowed later", func(t *testing.T) {
		inBubble(t, layout{}, func(_ *testing.T, p *pair) {
			halted(p)
			p.endFaults()
			time.Sleep(time.Minute)
			p.startReturn(allModes)
			p.wantReturned()
		})
	})
}
