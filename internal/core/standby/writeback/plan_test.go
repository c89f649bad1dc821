package writeback

import (
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func TestModeLeavesLossToTheOperator(t *testing.T) {
	gaps := Survey{Tail: 5, KafkaEnd: 5, Backlog: Backlog{Gaps: 1}}
	for _, c := range []struct {
		survey Survey
		expire bool
		mode   string
		err    error
	}{{gaps, false, meta.ModeContinue, nil}, {gaps, true, "", ErrTombstones}, {Survey{Tail: 4, KafkaEnd: 5}, false, "", ErrTail}} {
		if mode, err := Mode(true, "", []Survey{{}, c.survey}, c.expire); mode != c.mode || !errors.Is(err, c.err) {
			t.Errorf("%+v: got %q, %v", c, mode, err)
		}
	}
}

func TestOffsetMapOfTwoAppends(t *testing.T) {
	first, _ := Place(meta.ModeAppend, Survey{Tail: 10, KafkaEnd: 15, Mirrored: 10})
	// Ten records were returned, two strays followed, and retention then passed offset 30 here.
	second, recopy := Place(meta.ModeAppend, Survey{Start: 30, Tail: 25, KafkaEnd: 27, Mirrored: 10, Map: first.Map})
	for local, want := range map[types.Offset]types.Offset{3: 3, 10: 10, 11: 16, 20: 25, 21: 27, 30: 27, 31: 28} {
		if got := second.Map.Position(local); got != want {
			t.Errorf("position %d becomes %d, want %d", local, got, want)
		}
	}
	if second.Trim != 0 || !recopy {
		t.Errorf("%+v, recopy %t", second, recopy)
	}
}

func TestPlanIDFollowsKafkaOnly(t *testing.T) {
	id := func(s Survey) string {
		p, _ := Place(meta.ModeRebuild, s)
		return PlanID(&meta.Return{Topics: []meta.ReturnTopic{{Partitions: []meta.ReturnPartition{p}}}})
	}
	if base := id(Survey{KafkaEnd: 5, End: 9}); base != id(Survey{KafkaEnd: 5, Start: 2, End: 99}) || base == id(Survey{KafkaEnd: 6, End: 9}) {
		t.Error("the id must change with Kafka's log and not with the local one")
	}
}

func TestNoAbortOnceKafkaIsPrimary(t *testing.T) {
	for phase, want := range map[meta.ReturnPhase]bool{meta.ReturnDraining: true, meta.ReturnRestoring: false,
		meta.ReturnMirroring: false, meta.ReturnDone: false} {
		if err := RequestAbort(&meta.Return{Phase: phase}, false); (err == nil) != want {
			t.Errorf("%s: %v", phase, err)
		}
	}
}
