package planning

import (
	"maps"
	"slices"
	"testing"

	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/core/meta"
)

var skippingPlan = status.ReturnPlan{
	Topics: []status.ReturnTopicPlan{
		{Topic: "appended", Mode: meta.ModeAppend, TailRecords: 9},
		{Topic: "continued", Mode: meta.ModeContinue},
		{Topic: "output", Mode: meta.ModeRebuild, Replay: meta.ReplayNone, TailRecords: 9},
		{Topic: "rebuilt", Mode: meta.ModeRebuild, Replay: meta.ReplayAll, TailRecords: 9},
		{Topic: "reread", Mode: meta.ModeAppend, TailRecords: 9},
	},
	GroupEffects: []meta.GroupEffect{
		{Group: "g", Topic: "appended", Skips: 3}, {Group: "g", Topic: "appended", Partition: 1, Skips: 4}, {Group: "g", Topic: "continued", Skips: 2},
		{Group: "g", Topic: "output", Skips: 5}, {Group: "g", Topic: "rebuilt", Skips: 6}, {Group: "g", Topic: "reread", Repeats: 1},
	},
}

func TestTheWarningOfSkippedRecordsFitsTheMode(t *testing.T) {
	want := []string{
		`Group "g" will never read 7 records of appended. To deliver them, pass --rebuild appended, and replay its tail afterwards.`,
		`Group "g" will never read 2 records of continued. To deliver them, pass --rebuild continued.`,
		`Group "g" skips 5 records of output, which the rebuild moves to the vault; exactly-once applications write them again.`,
		"Group \"g\" skips 6 records of rebuilt, which the rebuild moves to the vault; `vault replay --return` delivers them afterwards.",
		`Group "g" will read 1 record of reread again.`,
	}
	if got := effectLines(skippingPlan.GroupEffects, skippingPlan.Topics); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestARecommendationNamesTheGroupsThatSkipRecords(t *testing.T) {
	const never = "; but these groups will never read some of its records: g"
	want := map[string]string{"appended": never, "continued": never, "rebuilt": "; these groups skip its tail until you replay it: g"}
	if got := skipCaveats(skippingPlan); !maps.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
