package planning

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

func TestOnlyAnUnreviewedPreviewIsStartedWithoutPlanningAgain(t *testing.T) {
	type call struct {
		mirror   meta.MirrorRecord
		request  status.ReturnRequest
		blockers []string
		at       types.Millis
	}
	for name, change := range map[string]func(preview, start *call){
		"":              func(_, _ *call) {},
		"reviewed":      func(preview, start *call) { preview.request.Unreviewed, start.request.Unreviewed = false, false },
		"blocked":       func(preview, _ *call) { preview.blockers = []string{"a replica is down"} },
		"late":          func(_, start *call) { start.at += unreviewedLife },
		"other plan":    func(_, start *call) { start.request.Plan = "b" },
		"other options": func(_, start *call) { start.request.NoCarry = true },
		"other login":   func(_, start *call) { start.request.AdminConfig = map[string]string{"client.id": "other"} },
		"other mirror":  func(_, start *call) { start.mirror.StartID = "later" },
	} {
		preview := call{request: status.ReturnRequest{Unreviewed: true}, at: 10_000}
		start := call{request: status.ReturnRequest{Unreviewed: true, Plan: "a"}, at: 10_100}
		change(&preview, &start)
		var u unreviewed
		u.keep(&preview.mirror, preview.request, keptPlan{Result: returnplan.Result{Preview: status.ReturnPlan{Plan: "a",
			Blockers: preview.blockers}}}, preview.at)
		if _, isUsable := u.take(&start.mirror, start.request, start.at); isUsable != (name == "") {
			t.Errorf("%q: the plan is usable: %t", name, isUsable)
		}
		if _, isUsable := u.take(&start.mirror, start.request, start.at); isUsable {
			t.Errorf("%q: the plan is usable twice", name)
		}
	}
}
