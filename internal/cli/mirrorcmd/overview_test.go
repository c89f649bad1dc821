package mirrorcmd

import (
	"strings"
	"testing"

	"tidemark/internal/broker/mirror"
	"tidemark/internal/cli/cmdenv"
	"tidemark/internal/core/verdict"
)

func TestStatusOfTenThousandPartitions(t *testing.T) {
	st := mirror.Status{Mirror: "m", Verdict: &verdict.Verdict{State: verdict.Incomplete}}
	for i := range int32(10_000) {
		st.Partitions = append(st.Partitions, mirror.PartitionStatus{Topic: "t", Partition: i, State: "MIRRORING"})
	}
	st.Partitions[7777].State, st.Partitions[8888].LagRecords = "FAILED", 5
	lines := func(output string) []string {
		var out strings.Builder
		if err := printStatus(cmdenv.Target{Output: output}, cmdenv.Streams{Out: &out, Err: &out}, st); err != nil {
			t.Fatal(err)
		}
		return strings.Split(out.String(), "\n")
	}
	got := lines("table")
	for i, want := range []string{"Verdict: incomplete", "1 FAILED, 9999 MIRRORING; total lag 5", "-o wide", "TOPIC", "7777", "8888"} {
		if !strings.Contains(got[i], want) {
			t.Errorf("line %d is %q, want %q in it", i, got[i], want)
		}
	}
	if wide := lines("wide"); len(got) > 30 || len(wide) < 10_000 {
		t.Errorf("%d lines, and %d with -o wide", len(got), len(wide))
	}
}
