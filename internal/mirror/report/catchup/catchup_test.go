package catchup

import (
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// behind returns a partition whose records have one size.
func behind(topic string, end types.Offset, lag, size int64) status.PartitionStatus {
	return status.PartitionStatus{Topic: topic, End: end, LagRecords: lag, LagBytes: lag * size, Loss: &status.Loss{Ms: 9000}}
}

func TestEstimates(t *testing.T) {
	type list = []status.PartitionStatus
	before := list{behind("small", 0, 1000, 10), behind("large", 0, 100, 1000)}
	for name, c := range map[string]struct {
		after list
		want  Estimate
	}{
		"no writers":        {list{behind("small", 100, 900, 10)}, Estimate{Wait: 36_000, Copy: 36_000}},
		"slower writers":    {list{behind("small", 200, 900, 10)}, Estimate{Wait: 36_000, Copy: 18_000}},
		"as fast writers":   {list{behind("small", 100, 1000, 10)}, Estimate{Wait: Never, Copy: 40_000}},
		"faster writers":    {list{behind("small", 100, 2000, 10)}, Estimate{Wait: Never, Copy: 80_000}},
		"nothing is copied": {list{behind("small", 0, 1000, 10)}, Estimate{Wait: Never, Copy: Never, Stalled: 1}},
		"bytes count":       {list{behind("small", 1000, 0, 10), behind("large", 10, 90, 1000)}, Estimate{Wait: 18_000, Copy: 18_000}},
		"a new partition":   {list{behind("small", 100, 900, 10), behind("new", 5000, 100, 10)}, Estimate{Wait: 40_000, Copy: 40_000}},
	} {
		c.want.Period = 4000
		if got := sampleOf(1000, before).Compare(5000, c.after); got != c.want {
			t.Errorf("%s: want %+v, got %+v", name, c.want, got)
		}
	}
}

func TestOnlyARecentSampleOfTheSameLagCounts(t *testing.T) {
	var m Meter
	for _, step := range []struct {
		now  types.Millis
		lag  int64
		want types.Millis // the time of the sample, or 0
	}{
		{1000, 5, 0}, {2000, 5, 0}, {4000, 5, 1000}, {5000, 5, 1000}, {7000, 5, 4000},
		{60_000, 5, 0}, {63_000, 5, 60_000}, {64_000, 0, 0}, {67_000, 5, 0},
	} {
		var got types.Millis
		if s := m.Record(step.now, []status.PartitionStatus{behind("t", 0, step.lag, 1)}); s != nil {
			got = s.at
		}
		if got != step.want {
			t.Errorf("%+v: got %d", step, got)
		}
	}
}
