package briefing

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/mirror/status"
)

func TestAFailoversPreviewAsksToStopOnlyWhatTheMirrorShows(t *testing.T) {
	for topic, want := range map[string][]string{"orders": nil, "connections": nil, "dc1-connect-offsets": {"connect"}} {
		var steps []string
		for _, n := range FailoverPlan(status.Status{Partitions: []status.PartitionStatus{{Topic: topic}}}) {
			if n.Severity == note.Before {
				steps = append(steps, n.Code)
			}
		}
		if !slices.Equal(steps, want) {
			t.Errorf("with the topic %s, the steps are %q", topic, steps)
		}
	}
}

// mirrorMakerNotes lists the findings about MirrorMaker 2, with their subjects.
func mirrorMakerNotes(notes []note.Note) (found []string) {
	for _, n := range notes {
		if strings.HasPrefix(n.Code, "mirrormaker") {
			found = append(found, fmt.Sprint(n.Severity, n.Subjects))
		}
	}
	return found
}

func TestAFailoversPreviewNamesMirrorMaker(t *testing.T) {
	steps := []string{"before[]", "after[]"}
	for topic, want := range map[string][]string{
		"mm2-offset-syncs.dr.internal": steps, "mm2-offset-syncs_dr_internal": steps, "mm2-configs.dr.internal": steps,
		"mm2-orders": nil, "heartbeats": nil,
	} {
		mirrored := status.Status{Partitions: []status.PartitionStatus{{Topic: topic}}}
		for _, st := range []status.Status{mirrored, {OnlyAtSource: []string{topic}}} {
			if got := mirrorMakerNotes(FailoverPlan(st)); !slices.Equal(got, want) {
				t.Errorf("with the topic %s, the findings are %q", topic, got)
			}
		}
	}
}

func TestAReturnsPreviewNamesWhatMirrorMakerWouldRepeatOrSkip(t *testing.T) {
	own := status.ReturnTopicPlan{Topic: "mm2-offset-syncs.dr.internal", Mode: meta.ModeAppend, Deliver: true}
	topics := []status.ReturnTopicPlan{
		{Topic: "equal", Mode: meta.ModeContinue}, {Topic: "appended", Mode: meta.ModeAppend, Renumber: true},
		{Topic: "renumbered", Mode: meta.ModeRebuild, Renumber: true},
		{Topic: "replayed", Mode: meta.ModeTruncate, Deliver: true},
	}
	f := func(topics []status.ReturnTopicPlan, want ...string) {
		t.Helper()
		if got := mirrorMakerNotes(ReturnPlan(status.ReturnPlan{Topics: topics})); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	f(topics)
	f([]status.ReturnTopicPlan{own, topics[0]}, "before[]")
	f(append(topics, own), "warning[replayed]", "before[]", "after[appended renumbered]")
}
