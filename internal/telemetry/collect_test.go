package telemetry

import (
	"iter"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
)

// series returns the label values of a metric's series, each joined in the order of the label names.
func series(t *testing.T, c prometheus.Collector, name string) (out []string) {
	registry := prometheus.NewPedanticRegistry()
	registry.MustRegister(c)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.Metric {
			var values []string
			for _, l := range m.Label {
				values = append(values, l.GetValue())
			}
			if f.GetName() == name {
				out = append(out, strings.Join(values, " "))
			}
		}
	}
	return out
}

func TestALimitKeepsThePartitionsThatAlertsNeed(t *testing.T) {
	stats := []MirrorStat{
		{State: "STOPPED", LossMs: -1},
		{State: "MIRRORING", LossMs: 100},
		{State: "MIRRORING", LossMs: 900_000, LedElsewhere: true},
		{State: "MIRRORING", LossMs: 40_000},
		{State: "MIRRORING", LossMs: -1},
		{State: "FAILED"},
	}
	for i := range stats {
		stats[i].Mirror, stats[i].Topic, stats[i].Partition = "m", "t", int32(i)
	}
	for limit, want := range map[int]int{-1: 6, 6: 6, 5: 5, 3: 3, 0: 0} {
		c := NewMirrorCollector(func() iter.Seq[MirrorStat] { return slices.Values(stats) }, limit)
		got := series(t, c, "tidemark_mirror_loss_seconds")
		if len(got) != want || limit == 3 && !slices.Equal(got, []string{"m 3 t", "m 4 t", "m 5 t"}) || limit == 5 && slices.Contains(got, "m 2 t") {
			t.Errorf("limit %d: %q", limit, got)
		}
		if states := series(t, c, "tidemark_mirror_partitions"); len(states) != 3 {
			t.Errorf("limit %d: counted states %q", limit, states)
		}
	}
}

func TestALimitKeepsTheTotalsOfLogs(t *testing.T) {
	stats := make([]PartitionStat, 2)
	stats[1].Partition = 1
	for limit, want := range map[int]int{-1: 2, 2: 2, 1: 0} {
		c := NewPartitionCollector(func() iter.Seq[PartitionStat] { return slices.Values(stats) }, func() int { return 0 }, limit)
		if sizes, totals := series(t, c, "kafka_log_log_size"), series(t, c, "kafka_server_replicamanager_partitioncount"); len(sizes) != want || len(totals) != 1 {
			t.Errorf("limit %d: sizes %q, totals %q", limit, sizes, totals)
		}
	}
}
