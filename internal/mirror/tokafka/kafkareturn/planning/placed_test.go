package planning

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

var rebuiltID = types.TopicID{0xee}

func groupAt(offset types.Offset) meta.RestoredOffset {
	return meta.RestoredOffset{Group: "g", Topic: "t", Offset: offset}
}

// planningTopic returns a planner that has planned the only partition of topic "t".
func planningTopic(t *testing.T, topic meta.ReturnTopic, s writeback.Survey) *planner {
	n := mirrortest.NewNode(t, 1)
	n.Put(t, meta.KeysOf(mirrortest.ClusterID).Features(),
		meta.FeaturesRecord{Levels: map[string]int16{meta.FeatureMetadata: meta.LevelLongRunning}}.Encode())
	plan, _ := writeback.Place(topic.Mode, s)
	topic.Name, topic.ID, topic.Partitions = "t", mirrortest.TopicID, []meta.ReturnPartition{plan}
	return &planner{
		env: mirrortest.NewEnv(t, host.Options{Node: n}), image: n.Image(), rec: &meta.MirrorRecord{},
		ret: &meta.Return{Topics: []meta.ReturnTopic{topic}}, surveys: map[string][]writeback.Survey{"t": {s}},
		view: kafkastate.View{Topics: map[string]*source.Topic{"t": {ID: topic.KafkaID}}},
	}
}

func TestTheLocalPositionOfAGroupAtKafka(t *testing.T) {
	var (
		equal      = meta.ReturnTopic{KafkaID: rebuiltID, Mode: meta.ModeContinue}
		appended   = meta.ReturnTopic{KafkaID: rebuiltID, Mode: meta.ModeAppend}
		renumbered = meta.ReturnTopic{KafkaID: rebuiltID, Mode: meta.ModeContinue, Renumber: true}
		resumed    = meta.ReturnTopic{KafkaID: rebuiltID, Mode: meta.ModeContinue, Renumber: true, Series: "first"}
		prefix     = writeback.Survey{Tail: 50, KafkaEnd: 50}
		tail       = writeback.Survey{Tail: 40, KafkaEnd: 50}
		truncated  = writeback.Survey{Tail: 50, KafkaEnd: 50, Mirrored: 70}
		shifted    = writeback.Survey{Tail: 50, KafkaEnd: 50, Map: meta.OffsetMap{{From: 80, To: 50}}}
	)
	for name, c := range map[string]struct {
		topic                meta.ReturnTopic
		survey               writeback.Survey
		offset, stored, want types.Offset // zero for none
		moves, corrected     bool
	}{
		"stored and equal":         {topic: equal, survey: prefix, offset: 90, stored: 90, want: 90},
		"stored and lower":         {topic: equal, survey: prefix, offset: 60, stored: 90, want: 90, corrected: true},
		"stored and renumbered":    {topic: resumed, survey: shifted, offset: 60, stored: 90, want: 90, corrected: true},
		"stored, with a tail":      {topic: appended, survey: tail, offset: 90, stored: 90, want: 40, corrected: true},
		"set by the cutover":       {topic: resumed, survey: shifted, offset: 60, stored: 90, want: 90, moves: true},
		"a consumer's own":         {topic: renumbered, survey: tail, offset: 50},
		"left by an older release": {topic: renumbered, survey: prefix, offset: 90, want: 90, corrected: true},
		"truncated and renumbered": {topic: renumbered, survey: truncated, offset: 90, want: 70, corrected: true},
		"beyond a renumbered copy": {topic: resumed, survey: shifted, offset: 60, want: 80, corrected: true},
		"truncated and equal":      {topic: equal, survey: truncated, offset: 90, want: 70, corrected: true},
		"beyond an equal copy":     {topic: equal, survey: prefix, offset: 90, want: 90},
		"beyond a tail":            {topic: appended, survey: tail, offset: 90, want: 40, corrected: true},
		"beyond an appended copy":  {topic: appended, survey: shifted, offset: 90, want: 80, corrected: true},
	} {
		if c.survey.Mirrored > 0 {
			c.topic.KafkaID = mirrortest.TopicID
		}
		p, placed := planningTopic(t, c.topic, c.survey), placements{}
		if c.stored > 0 {
			placed[groupAt(c.offset)] = c.stored
		}
		if c.moves {
			p.moving.Names = []string{"g"}
		}
		var want []meta.PlacedOffset
		if c.want > 0 {
			want = []meta.PlacedOffset{{Group: "g", Kafka: c.offset, Local: c.want}}
		}
		corrected := p.keepPlacements([]meta.RestoredOffset{groupAt(c.offset)}, placed)
		if got := p.ret.Topics[0].Placed; !slices.Equal(got, want) || (len(corrected) > 0) != c.corrected {
			t.Errorf("%s: the plan stores %v instead of %v, and corrects %v", name, got, want, corrected)
		}
	}
}

func TestWhatAnAbortBeforeTheCopyLeavesAtKafka(t *testing.T) {
	stored := []meta.PlacedOffset{{Group: "g", Kafka: 60, Local: 90}}
	for name, c := range map[string]struct {
		was  meta.ReturnTopic
		end  types.Offset
		want placements
	}{
		"a recreated topic": {was: meta.ReturnTopic{Mode: meta.ModeRebuild}, end: 1, want: placements{groupAt(90): 90}},
		"an intact topic":   {was: meta.ReturnTopic{Mode: meta.ModeRebuild, KafkaID: rebuiltID}, end: 100},
		"an empty topic": {
			was: meta.ReturnTopic{Mode: meta.ModeRebuild, KafkaID: rebuiltID}, want: placements{groupAt(90): 90},
		},
		"another failover":  {was: meta.ReturnTopic{Mode: meta.ModeRebuild, Promotions: 1}},
		"a continued topic": {was: meta.ReturnTopic{KafkaID: rebuiltID, Placed: stored}, want: placements{groupAt(60): 90}},
		"a replaced topic":  {was: meta.ReturnTopic{Placed: stored}},
	} {
		p := planningTopic(t, meta.ReturnTopic{KafkaID: rebuiltID}, writeback.Survey{KafkaEnd: c.end})
		c.was.Name, c.was.ID = "t", mirrortest.TopicID
		p.rec.Return = &meta.Return{Topics: []meta.ReturnTopic{c.was}, OldOffsets: []meta.RestoredOffset{groupAt(90)}}
		if got := p.earlierPlacements(); !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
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
		"lost":               {phase: meta.ReturnAborted, want: "g at t-0 (90)"},
		"corrected":          {phase: meta.ReturnAborted, offset: 90, want: "corrects"},
		"given back":         {phase: meta.ReturnAborted, offset: 30},
		"set by the cutover": {phase: meta.ReturnAborted, moving: []string{"g"}},
		"no abort":           {phase: meta.ReturnDone},
	} {
		p := planningTopic(t, meta.ReturnTopic{KafkaID: rebuiltID, Renumber: true}, writeback.Survey{Tail: 50, KafkaEnd: 50})
		p.kafka, p.topics, p.moving.Names = planningToCarry(t).kafka, []string{"t"}, c.moving
		p.rec.Return = &meta.Return{Phase: c.phase, OldOffsets: []meta.RestoredOffset{groupAt(90)},
			Topics: []meta.ReturnTopic{{Name: "t", Mode: meta.ModeRebuild}}}
		var before kafkastate.Snapshot
		if c.offset > 0 {
			offsets := map[types.TopicPartition]source.CommittedOffset{{Topic: "t"}: {Offset: c.offset}}
			before.Groups.Offsets = map[string]source.GroupOffsets{"g": {Offsets: offsets}}
		}
		_, err := p.planOldOffsets(t.Context(), before, nil, nil)
		check(t, err)
		if got := strings.Join(p.notes.Messages(), " "); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
