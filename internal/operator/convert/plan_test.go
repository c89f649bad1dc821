package convert

import (
	"slices"
	"strings"
	"testing"

	"tidemark/internal/core/group"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/types"
)

func twoInventories() []*Inventory {
	return []*Inventory{
		{Metadata: "m", GroupPartitions: 2, GroupsRead: []int32{1},
			Logs: []Log{{Topic: "t", End: 10, LastEpoch: 3, Epoch: 4}}},
		{Metadata: "m", GroupPartitions: 2, GroupsRead: []int32{0},
			Logs: []Log{{Topic: "t", End: 10, LastEpoch: 3, Epoch: 5, Dir: 1}}},
	}
}

func TestThePlanHasTheHighestEpochAndNoPositionBeyondTheLog(t *testing.T) {
	all := twoInventories()
	all[0].Logs[0].LastEpoch = types.NoLeaderEpoch // retention has emptied it
	all[0].Shares = []group.SharePartition{{Group: "b", Topic: "t", Start: 12}}
	all[1].Shares = []group.SharePartition{{Group: "a", Topic: "t", Start: 5,
		Runs: []delivery.Run{{First: 5, Last: 14}, {First: 15, Last: 15}}}}
	plan, err := agree(all)
	if err != nil {
		t.Fatal(err)
	}
	if at := plan.Topics["t"][0]; at.Epoch != 5 || !slices.Equal(at.Dirs, []int{0, 1}) {
		t.Errorf("placement %+v", at)
	}
	if a, b := plan.Shares[0], plan.Shares[1]; !slices.Equal(a.Runs, []delivery.Run{{First: 5, Last: 9}}) || b.Start != 10 {
		t.Errorf("shares %+v", plan.Shares)
	}
}

func TestNodesThatDisagreeGetNoPlan(t *testing.T) {
	for name, change := range map[string]func(*Inventory){
		"metadata":          func(i *Inventory) { i.Metadata = "other" },
		"log end":           func(i *Inventory) { i.Logs[0].End++ },
		"last epoch":        func(i *Inventory) { i.Logs[0].LastEpoch-- },
		"state":             func(i *Inventory) { i.Logs[0].State = "other" },
		"groups not read":   func(i *Inventory) { i.GroupsRead = nil },
		"groups read twice": func(i *Inventory) { i.GroupsRead = []int32{1} },
	} {
		all := twoInventories()
		change(all[1])
		if _, err := agree(all); err == nil {
			t.Errorf("%s: no error", name)
		}
	}
}

func TestUnreadRecordsThatKafkaWouldExpireAreAProblem(t *testing.T) {
	all := mergeFindings([]Report{
		{Findings: &Findings{Expiring: map[string]types.Offset{"unread-0": 10, "read-0": 10, "unused-0": 10}}},
		{Findings: &Findings{Positions: map[string]types.Offset{"unread-0": 9, "read-0": 10}}},
	})
	if len(all.Problems) != 1 || !strings.HasSuffix(all.Problems[0], ": unread-0") {
		t.Errorf("problems %q", all.Problems)
	}
}

func TestOtherRecordsThatKafkaWouldExpireAreNoted(t *testing.T) {
	all := mergeFindings([]Report{{Findings: &Findings{Expiring: map[string]types.Offset{"unused-0": 10}}}})
	if len(all.Problems) != 0 || len(all.Notes) != 1 || !strings.HasSuffix(all.Notes[0], ": unused-0") {
		t.Errorf("problems %q, notes %q", all.Problems, all.Notes)
	}
}
