package restorepoint

import (
	"testing"

	"tidemark/internal/core/types"
)

const now types.Millis = 1_000_000

var input, output = types.TopicID{1}, types.TopicID{2}

// copied is the point at which an application had copied so many of the records before offset 100.
func copied(records types.Offset, age types.Millis) Point {
	at := now - age
	return Point{Times: Times{Copied: at - 10, CopiedAt: at, FoundAt: at, Complete: at - 20}, Topics: map[types.TopicID]*Topic{
		input:  {Ends: []types.Offset{100}, Offsets: []Offset{{Group: "app", Offset: records}}},
		output: {Ends: []types.Offset{records}, Transactional: true},
	}}
}

func TestChoose(t *testing.T) {
	hidden := copied(50, 0)
	hidden.OffsetsUnknown = true
	for name, c := range map[string]struct {
		points          []Point
		purged, cleaned types.Offset
		end, offset     types.Offset
		flaw            Flaw
		groupsBefore    types.Millis
	}{
		"the newest that is stored": {points: []Point{copied(40, 200), copied(50, 100), copied(70, 0)}, end: 50,
			offset: 50, groupsBefore: 120},
		"offsets before recency": {points: []Point{hidden, copied(40, 200)}, end: 40, offset: 40, groupsBefore: 220},
		"hidden offsets": {points: []Point{hidden}, end: 50, offset: 50, flaw: OffsetsUnknown,
			groupsBefore: 20 + Margin},
		"consumed input is purged": {points: []Point{copied(50, 0)}, purged: 50, end: 50, offset: 50, groupsBefore: 20},
		"needed input is purged":   {points: []Point{copied(50, 0)}, purged: 51, flaw: NoPoint, groupsBefore: 10 + Margin},
		"compacted past the point": {points: []Point{copied(50, 0)}, cleaned: 51, flaw: NoPoint, groupsBefore: 10 + Margin},
		"too old":                  {points: []Point{copied(50, MaxAge+1)}, flaw: NoPoint, groupsBefore: MaxAge + 11 + Margin},
		"an earlier release":       {flaw: NoPoint, groupsBefore: 2 * Margin},
	} {
		got := Choose(c.points, []Stored{
			{ID: input, Name: "app-repartition", Partitions: []Range{{Start: c.purged, End: 120}}},
			{ID: output, Transactional: true, Partitions: []Range{{End: 60, Cleaned: c.cleaned}}},
		}, now, true)
		if got.Flaw != c.flaw || now-got.GroupsAt != c.groupsBefore || (got.Topics == nil) != (c.flaw == NoPoint) {
			t.Errorf("%s: %+v", name, got)
		}
		in, out := got.Topics[input], got.Topics[output]
		if in != nil && (in.Ends[0] != 120 || in.Offsets[0].Offset != c.offset || out.Ends[0] != c.end) {
			t.Errorf("%s: input %+v, output %+v", name, in, out)
		}
	}
}

func TestAPointMustDescribeEveryTransactionalPartition(t *testing.T) {
	damaged := copied(50, 0)
	damaged.Topics[output].Offsets = []Offset{{Partition: 7}}
	for name, c := range map[string]struct {
		point Point
		topic Stored
	}{
		"a new partition": {copied(50, 0), Stored{ID: output, Transactional: true, Partitions: []Range{{End: 60}, {End: 1}}}},
		"a new topic":     {copied(50, 0), Stored{ID: types.TopicID{3}, Transactional: true, Partitions: []Range{{End: 1}}}},
		"a wrong number":  {damaged, Stored{ID: output, Transactional: true, Partitions: []Range{{End: 60}}}},
	} {
		if got := Choose([]Point{c.point}, []Stored{c.topic}, now, true); got.Flaw != NoPoint {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestAnAbortedFirstCommitCreatesNoOffset(t *testing.T) {
	got := Choose([]Point{copied(types.NoOffset, 0)}, []Stored{{ID: input, Partitions: []Range{{Start: 3, End: 100}}}}, now, true)
	if o := got.Topics[input].Offsets[0]; !o.Absent || o.Offset != 3 {
		t.Errorf("%+v", o)
	}
}
