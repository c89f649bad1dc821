package mirrorcmd

import (
	"strings"
	"testing"

	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/report/situation"
	"tidemark/internal/mirror/status"
	"tidemark/internal/operator/cli/cmdenv"
)

func TestOutageOfTenThousandPartitionsFitsOneScreen(t *testing.T) {
	const refused = "SOURCE_UNREACHABLE: kafka1:9092: connection refused"
	st := status.Status{Mirror: "m", State: "RUNNING", FailingMs: 47_000, Reason: "kafka1:9092: connection refused", Verdict: &verdict.Verdict{State: verdict.Incomplete}}
	var plan status.Preview
	for i := range int32(10_000) {
		st.Partitions = append(st.Partitions, status.PartitionStatus{Topic: "t", Partition: i, State: "MIRRORING", Reason: refused})
		plan.Partitions = append(plan.Partitions, status.PartitionPlan{Topic: "t", Partition: i, Refused: refused})
	}
	plan.Findings = briefing.Preview(plan)
	st.Partitions[7777].State, st.Partitions[8888].LagRecords = "FAILED", 5
	st.Situation = situation.Describe(situation.Facts{Status: &st})
	for name, print := range map[string]func(cmdenv.Target, cmdenv.Streams) error{
		"status": func(to cmdenv.Target, s cmdenv.Streams) error { return printStatus(to, s, st) },
		"failover": func(to cmdenv.Target, s cmdenv.Streams) error {
			return to.Report(s, briefing.FailoverPlan(st), st, func() cmdenv.Table { return lossTable(st, nil, to.Output) })
		},
		"failback": func(to cmdenv.Target, s cmdenv.Streams) error { return named{Target: to}.printPreview(s, plan) },
	} {
		text := func(output string) string {
			var out strings.Builder
			if err := print(cmdenv.Target{Output: output}, cmdenv.Streams{Out: &out, Err: &out}); err != nil {
				t.Fatal(err)
			}
			return out.String()
		}
		got := text("table")
		if strings.Count(got, "\n") > 30 || strings.Count(got, "connection refused") != 1 ||
			name != "status" && strings.Count(got, "\n") > 10 {
			t.Errorf("%s:\n%s", name, got)
		}
		if name == "status" && (!strings.HasPrefix(got, "Now:     The source has been unavailable for 47 s.") ||
			!strings.Contains(got, "10000 partitions") ||
			!strings.Contains(got, " 7777 ") || !strings.Contains(got, " 8888 ")) {
			t.Errorf("%s does not lead with the situation and the worst partitions:\n%s", name, got)
		}
		if n := strings.Count(text("wide"), "\n"); n < 10_000 {
			t.Errorf("%s -o wide has %d lines", name, n)
		}
	}
}
