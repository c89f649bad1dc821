package writeback

import (
	"slices"
	"testing"
)

func TestTenCommitsASecondOutrunOnlyACopyThatWaitsForEach(t *testing.T) {
	second := Work{Bytes: 3000, Batches: 10, Markers: 10}
	for link, want := range map[Link]bool{
		{RoundTrip: 0.08}: false,
		{RoundTrip: 0.08, Markers: true, Direct: true}:    false,
		{RoundTrip: 0.08, Markers: true, Pipelined: true}: true,
		{RoundTrip: 0.001}: true,
	} {
		if _, finishes := Seconds([]Load{{Backlog: 10, Growth: link.Copy(second)}}, 1); finishes != want {
			t.Errorf("%+v: finishes is %t", link, finishes)
		}
	}
}

func TestPartitionsShareTheLanes(t *testing.T) {
	loads := slices.Repeat([]Load{{Backlog: 10, Growth: 0.25}}, 4*Lanes)
	if seconds, finishes := Seconds(loads, 2); seconds != 40 || !finishes {
		t.Errorf("two brokers take %v s (%t)", seconds, finishes)
	}
	if seconds, finishes := Seconds(loads, 1); seconds != 40 || finishes {
		t.Errorf("one broker takes %v s without new writes (%t)", seconds, finishes)
	}
}
