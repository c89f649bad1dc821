package meta

import "testing"

func TestIsPromotionStep(t *testing.T) {
	before := MirrorRecord{Name: "m", Want: WantRunning, StartID: "s"}
	for name, c := range map[string]struct {
		change func(*MirrorRecord)
		want   bool
	}{
		"a consistent failover":     {func(r *MirrorRecord) { r.Want, r.Cut = WantStopped, &ConsistentCut{} }, true},
		"the start of a switchover": {func(r *MirrorRecord) { r.Switch, r.Route = &Switchover{}, &Route{} }, true},
		"a pause":                   {func(r *MirrorRecord) { r.Want = WantPaused }, false},
		"another generation":        {func(r *MirrorRecord) { r.StartID = "t" }, false},
		"a failover and a setting":  {func(r *MirrorRecord) { r.Want, r.Settings = WantStopped, map[string]string{"k": "v"} }, false},
	} {
		after := before
		c.change(&after)
		if got := IsPromotionStep(&before, &after); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
	if IsPromotionStep(&before, nil) || IsPromotionStep(nil, &before) {
		t.Error("an unreadable record is a step")
	}
}
