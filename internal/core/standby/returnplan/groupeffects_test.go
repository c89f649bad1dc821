package returnplan

import (
	"maps"
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

var skippingPlan = returnapi.ReturnPlan{
	Topics: []returnapi.ReturnTopicPlan{
		{Topic: "appended", Mode: meta.ModeAppend, Replay: meta.ReplayAll, TailRecords: 9},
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
		"Group \"g\" skips 7 records of appended, which the append copies to the vault; the printed replay brings them back.",
		`Group "g" will never read 2 records of continued. To bring them back, pass --rebuild continued.`,
		`Group "g" skips 5 records of output, which the rebuild moves to the vault; they are exactly-once output, which waits there for a review.`,
		"Group \"g\" skips 6 records of rebuilt, which the rebuild moves to the vault; the printed replay brings them back.",
		`Group "g" will read 1 record of reread again.`,
	}
	if got := effectLines(skippingPlan.GroupEffects, skippingPlan.Topics); !slices.Equal(got, want) {
		t.Errorf("%q", got)
	}
}

func TestARecommendationNamesTheGroupsThatSkipRecords(t *testing.T) {
	const never = "; but these groups will never read some of its records: g"
	const later = "; these groups skip its unmirrored records until you replay them: g"
	want := map[string]string{"appended": later, "continued": never, "rebuilt": later}
	if got := SkipCaveats(skippingPlan); !maps.Equal(got, want) {
		t.Errorf("%q", got)
	}
}
