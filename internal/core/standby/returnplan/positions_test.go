package returnplan_test

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	. "tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/returnapi"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

func groupAt(offset types.Offset) meta.RestoredOffset {
	return meta.RestoredOffset{Group: "g", Topic: "t", Offset: offset}
}

// afterAbortedRebuild returns a site whose topic at Kafka is not the mirrored one. The group "g" has an offset there
// unless that is 0.
func afterAbortedRebuild(survey writeback.Survey, offset types.Offset) *site {
	s := newSite(survey)
	s.Kafka.Topics["t"].ID = rebuiltID
	s.Topics[0].WasMirrored = false
	if offset > 0 {
		s.Known.States.Set(StateQuestion{}, State{Offsets: []meta.RestoredOffset{groupAt(offset)}})
	}
	return s
}

func TestTheLocalPositionOfAGroupAtKafka(t *testing.T) {
	var (
		equal, appended = returnapi.ReturnRequest{}, returnapi.ReturnRequest{Append: []string{"t"}}
		renumbered      = returnapi.ReturnRequest{Renumber: []string{"t"}}
		prefix, tail    = writeback.Survey{Tail: 50, KafkaEnd: 50}, writeback.Survey{Tail: 40, KafkaEnd: 50}
		truncated       = writeback.Survey{Tail: 50, KafkaEnd: 50, Mirrored: 70}
		shifted         = writeback.Survey{Tail: 50, KafkaEnd: 50, Map: meta.OffsetMap{{From: 80, To: 50}}}
		dense           = writeback.Survey{Tail: 50, KafkaEnd: 50, Map: shifted.Map, Renumbered: true}
	)
	for name, c := range map[string]struct {
		request              returnapi.ReturnRequest
		survey               writeback.Survey
		offset, stored, want types.Offset // zero for none
		moves, corrected     bool
	}{
		"stored and equal":         {request: equal, survey: prefix, offset: 90, stored: 90, want: 90},
		"stored and lower":         {request: equal, survey: prefix, offset: 60, stored: 90, want: 90, corrected: true},
		"stored and renumbered":    {request: renumbered, survey: dense, offset: 60, stored: 90, want: 90, corrected: true},
		"stored, with a tail":      {request: appended, survey: tail, offset: 90, stored: 90, want: 40, corrected: true},
		"set by the cutover":       {request: renumbered, survey: dense, offset: 60, stored: 90, want: 90, moves: true},
		"a consumer's own":         {request: appended, survey: tail, offset: 50},
		"left by an older release": {request: renumbered, survey: prefix, offset: 90, want: 90, corrected: true},
		"truncated and renumbered": {request: renumbered, survey: truncated, offset: 90, want: 70, corrected: true},
		"beyond a renumbered copy": {request: renumbered, survey: dense, offset: 60, want: 80, corrected: true},
		"truncated and equal":      {request: equal, survey: truncated, offset: 90, want: 70, corrected: true},
		"beyond an equal copy":     {request: equal, survey: prefix, offset: 90, want: 90},
		"beyond a tail":            {request: appended, survey: tail, offset: 90, want: 40, corrected: true},
		"beyond an appended copy":  {request: appended, survey: shifted, offset: 90, want: 80, corrected: true},
	} {
		s := afterAbortedRebuild(c.survey, c.offset)
		s.request = c.request
		s.Topics[0].WasMirrored = c.survey.Mirrored > 0
		earlier := meta.ReturnTopic{Name: "t", KafkaID: rebuiltID, Partitions: make([]meta.ReturnPartition, 1)}
		if c.survey.Renumbered {
			earlier.Renumber, earlier.Series = true, "first"
		}
		if c.stored > 0 {
			earlier.Placed = []meta.PlacedOffset{{Group: "g", Kafka: c.offset, Local: c.stored}}
		}
		s.Mirror.Earlier = []meta.ReturnTopic{earlier}
		if c.moves {
			s.Groups.Names = []string{"g"}
		}
		var want []meta.PlacedOffset
		if c.want > 0 {
			want = []meta.PlacedOffset{{Group: "g", Kafka: c.offset, Local: c.want}}
		}
		result := s.plan()
		corrected := finding(result, "offsets-corrected")
		if got := result.Return.Topics[0].Placed; !slices.Equal(got, want) || (corrected != "") != c.corrected {
			t.Errorf("%s: the plan stores %v instead of %v, and says %q", name, got, want, corrected)
		}
	}
}

func TestWhatAnAbortBeforeTheCopyLeavesAtKafka(t *testing.T) {
	stored := []meta.PlacedOffset{{Group: "g", Kafka: 60, Local: 90}}
	for name, c := range map[string]struct {
		was           meta.ReturnTopic
		end           types.Offset
		atKafka, want types.Offset // the group's offset, and the local position that it is known to stand for
	}{
		"a recreated topic": {was: meta.ReturnTopic{Mode: meta.ModeRebuild}, end: 100, atKafka: 90, want: 90},
		"an intact topic":   {was: meta.ReturnTopic{Mode: meta.ModeRebuild, KafkaID: rebuiltID}, end: 100, atKafka: 90},
		"an empty topic":    {was: meta.ReturnTopic{Mode: meta.ModeRebuild, KafkaID: rebuiltID}, atKafka: 90, want: 90},
		"another failover":  {was: meta.ReturnTopic{Mode: meta.ModeRebuild, Promotions: 1}, end: 100, atKafka: 90},
		"a continued topic": {
			was: meta.ReturnTopic{KafkaID: rebuiltID, ClientTopic: meta.ClientTopic{Placed: stored}}, end: 100, atKafka: 60, want: 90,
		},
		"a replaced topic": {was: meta.ReturnTopic{ClientTopic: meta.ClientTopic{Placed: stored}}, end: 100, atKafka: 60},
	} {
		s := afterAbortedRebuild(writeback.Survey{End: 100, Tail: c.end, KafkaEnd: c.end}, c.atKafka)
		s.Topics[0].Promotions = 0
		c.was.Name, c.was.ID = "t", topicID
		s.Mirror.Last = &meta.Return{Topics: []meta.ReturnTopic{c.was}, OldOffsets: []meta.RestoredOffset{groupAt(90)}}
		s.plan()
		if got := EarlierPlacements(&s.Facts, s.request, rebuiltID)[groupAt(c.atKafka)]; got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestThePreviewNamesTheOffsetsThatAbortsHaveAffected(t *testing.T) {
	for name, c := range map[string]struct {
		phase  meta.ReturnPhase
		offset types.Offset // zero for none
		moving []string
		want   string
	}{
		"lost":               {phase: meta.ReturnAborted, want: "corrects"},
		"corrected":          {phase: meta.ReturnAborted, offset: 90, want: "corrects"},
		"given back":         {phase: meta.ReturnAborted, offset: 30},
		"set by the cutover": {phase: meta.ReturnAborted, moving: []string{"g"}},
		"no abort":           {phase: meta.ReturnDone},
	} {
		s := afterAbortedRebuild(writeback.Survey{Tail: 50, KafkaEnd: 50}, c.offset)
		s.request.Renumber = []string{"t"}
		s.Groups.Names = c.moving
		s.Mirror.Last = &meta.Return{Phase: c.phase, OldOffsets: []meta.RestoredOffset{groupAt(90)},
			Topics: []meta.ReturnTopic{{Name: "t", ID: topicID, Promotions: s.Topics[0].Promotions, Mode: meta.ModeRebuild}}}
		result := s.plan()
		got := finding(result, "offsets-corrected")
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestNoPlanForgetsTheOffsetsOfAnotherTopicsAbortedRebuild(t *testing.T) {
	s := newSite(writeback.Survey{})
	s.Unselected = []string{"other"}
	s.Mirror.Last = &meta.Return{
		Phase: meta.ReturnAborted, Force: true, Prepared: true, Topics: []meta.ReturnTopic{{Name: "other", Mode: meta.ModeRebuild}},
		OldOffsets: []meta.RestoredOffset{{Group: "g", Topic: "other", Offset: 90}},
	}
	if got := finding(s.plan(), "group-position"); !strings.Contains(got, "or also return: other") {
		t.Errorf("the plan says %q", got)
	}
	s.request.Accept = []string{"group-position"}
	if got := finding(s.plan(), "group-position"); got != "" {
		t.Errorf("the accepted plan says %q", got)
	}
}
