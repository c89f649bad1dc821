package sharedsteps

import (
	"context"
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/protocol/source"
)

// abortingWithTopic returns the steps of a prepared return's abort, whose Kafka has topic "t".
func abortingWithTopic(t *testing.T) *Steps {
	d := returning(t)
	md, err := d.Kafka.Metadata(t.Context(), []string{})
	must(t, err)
	err = d.Kafka.CreateTopics(t.Context(), md.Controller, []source.NewTopic{{Name: "t", Partitions: 1, Replicas: 1}}, false)[0].Err
	must(t, err)
	d.Ret.Phase, d.Ret.Prepared = meta.ReturnAborting, true
	return d
}

func noCutover(context.Context, []meta.RestoredOffset, *note.List) error { return nil }

func TestAnAbortCorrectsTheOffsetsOfEarlierAborts(t *testing.T) {
	const streamTime = "AgAAAYzCUfQA" // Kafka Streams' metadata fits any offset
	at := func(offset types.Offset) []meta.RestoredOffset {
		return []meta.RestoredOffset{{Group: "g", Topic: "t", Offset: offset, Metadata: streamTime}}
	}
	const planned, needed = 90, 60
	for name, c := range map[string]struct {
		now, want, begin types.Offset
		series           string
		warns            bool
	}{
		"unchanged":                      {now: planned, want: needed},
		"corrected already":              {now: needed, want: needed},
		"consumed after the correction":  {now: 70, want: 70},
		"the start of a new copy":        {now: planned, want: needed, begin: needed},
		"the start of a resumed copy":    {now: planned, want: planned, begin: needed, series: "first"},
		"consumed from the wrong offset": {now: 95, want: 95, warns: true},
	} {
		d := abortingWithTopic(t)
		d.Ret.OldOffsets, d.Ret.Topics = at(planned), []meta.ReturnTopic{{
			Name:        "t",
			ClientTopic: meta.ClientTopic{Series: c.series, Placed: []meta.PlacedOffset{{Group: "g", Kafka: planned, Local: planned}}},
			Partitions:  []meta.ReturnPartition{{Begin: c.begin, Map: meta.OffsetMap{{From: planned, To: needed}}}},
		}}
		must(t, running.CommitOffsets(t.Context(), d.Kafka, at(c.now)))
		for attempt := range 2 {
			var notes note.List
			placed, err := d.putBackOffsets(t.Context(), noCutover, &notes)
			must(t, err)
			groups, err := kafkastate.ReadGroups(t.Context(), d.Kafka, []string{"t"}, kafkastate.AllGroups)
			must(t, err)
			if got := groups.On([]string{"t"}); len(got) != 1 || got[0].Offset != c.want || got[0].Metadata != streamTime {
				t.Errorf("%s: attempt %d leaves %v, want offset %d", name, attempt, got, c.want)
			}
			if !slices.Equal(placed["t"], []meta.PlacedOffset{{Group: "g", Kafka: needed, Local: planned}}) {
				t.Errorf("%s: attempt %d stores %v", name, attempt, placed)
			}
			if (len(notes.Messages()) > 0) != c.warns {
				t.Errorf("%s: attempt %d has the notes %q", name, attempt, notes.Messages())
			}
		}
	}
}
