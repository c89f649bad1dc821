package meta

import (
	"encoding/json"
	"testing"
)

func TestAReturnIsReadInBothOfItsStoredForms(t *testing.T) {
	for _, stored := range []string{
		`{"topics":[{"name":"a"},{"name":"b"}],
		  "findings":[{"code":"after-switchover"},{"code":"in-order"},{"code":"waits-schema-conflict","subjects":["b"]}]}`,
		`{"topics":[{"name":"a"},{"name":"b","waits":"schema-conflict"}],"afterSwitchover":true,"inOrder":true}`,
	} {
		var r Return
		if err := json.Unmarshal([]byte(stored), &r); err != nil {
			t.Fatal(err)
		}
		if !r.FollowsSwitchover() || !r.DeliversInOrder() || r.WhyWaits("a") != "" || r.WhyWaits("b") != "schema-conflict" {
			t.Errorf("something is lost of %s", stored)
		}
	}
}
