package meta

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestAReturnKeepsItsControlStateAtEachLevel(t *testing.T) {
	for level, want := range map[int16]string{
		LevelStreams:    `"findings":[{"code":"after-switchover"},{"code":"in-order"},{"code":"waits-schema-conflict","subjects":["b"]}]`,
		LevelRealEpochs: `"waits":"schema-conflict"`,
	} {
		r := &Return{
			AfterSwitchover: true, InOrder: true, Topics: []ReturnTopic{{Name: "a"}, {Name: "b", Waits: "schema-conflict"}},
		}
		r.FitLevel(level)
		r.FitLevel(level)
		stored, err := json.Marshal(r)
		if err != nil || !strings.Contains(string(stored), want) || (level == LevelRealEpochs) != (r.Findings == nil) {
			t.Errorf("level %d stores %s (%v)", level, stored, err)
		}
		if !r.FollowsSwitchover() || !r.DeliversInOrder() || r.WhyWaits("a") != "" || r.WhyWaits("b") != "schema-conflict" {
			t.Errorf("level %d has lost something: %s", level, stored)
		}
	}
}
