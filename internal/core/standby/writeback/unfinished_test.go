package writeback

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
)

var retentionOff = meta.ReturnSetting{Key: RetentionMs, Before: "-1", During: "-1", After: "1000"}

func restoreOf(unfinished []meta.UnfinishedTopic, name string, final ...meta.ReturnSetting) *meta.Return {
	return &meta.Return{Phase: meta.ReturnDone, Checked: true, ToSource: &meta.ToSource{Replace: true, Changed: true, Unfinished: unfinished},
		Topics: []meta.ReturnTopic{{Name: name, Past: &meta.PastTopic{Final: final}}}}
}

func TestTopicsStayUnfinishedAcrossRestores(t *testing.T) {
	list := UnfinishedAfter(restoreOf(nil, "b", retentionOff))
	list = UnfinishedAfter(restoreOf(list, "a", retentionOff))
	list = UnfinishedAfter(restoreOf(list, "c", retentionOff))
	list = UnfinishedAfter(restoreOf(list, "c")) // restored again, to a time before that retention was set
	if got := Waiting(list); !slices.Equal(got, []string{"a", "b"}) {
		t.Fatalf("waiting %q", got)
	}
	finish := &meta.Return{ToSource: &meta.ToSource{Unfinished: list, Finish: SelectUnfinished(list, []string{"b"})}}
	if got := Waiting(UnfinishedAfter(finish)); !slices.Equal(got, []string{"a"}) {
		t.Errorf("after finishing b, %q are waiting", got)
	}
}

func TestFinishingKeepsLaterChanges(t *testing.T) {
	for present, want := range map[string][2]int{"-1": {1, 0}, "1000": {0, 0}, "77": {0, 1}} {
		pending, changed := StillPending([]meta.ReturnSetting{retentionOff}, map[string]string{RetentionMs: present})
		if got := [2]int{len(pending), len(changed)}; got != want {
			t.Errorf("retention.ms=%s: pending %v, changed %v", present, pending, changed)
		}
	}
}

func TestFinishingRemovesWhatARestartHasBroughtBack(t *testing.T) {
	stale := []meta.ReturnSetting{{Key: MaxBytes}, {Key: CleanupPolicy, During: "compact"}}
	list := Unfinished(restoreOf([]meta.UnfinishedTopic{{Name: "t", Settings: stale}}, "other"))
	for policy, want := range map[string]int{"compact": 2, "compact,delete": 1} {
		pending, _ := StillPending(list[0].Settings, map[string]string{CleanupPolicy: policy, MaxBytes: FrozenBytes})
		if len(pending) != want || len(Waiting(list)) > 0 {
			t.Errorf("with the policy %s, %v is pending", policy, pending)
		}
	}
}

func TestFinishingKeepsAnEarlierValueThatTheOperatorHasSetAgain(t *testing.T) {
	stale := []meta.ReturnSetting{{Key: MaxBytes}, {Key: RetentionBytes, During: "5000"}}
	pending, changed := StillPending(stale, map[string]string{RetentionBytes: "5000"})
	if len(pending) != 1 || pending[0].Key != MaxBytes || len(changed) != 1 {
		t.Errorf("pending %v, changed %v", pending, changed)
	}
}

func TestASettingThatAFinishDefersStaysUnfinished(t *testing.T) {
	limit := meta.ReturnSetting{Key: RetentionBytes, Before: "-1", During: "-1", After: "5000"}
	changed := meta.ReturnSetting{Key: CompactionLag, Before: "9", During: "9"}
	list := UnfinishedAfter(restoreOf(nil, "t", changed, limit, retentionOff))
	list = Narrow(list, meta.UnfinishedTopic{Name: "t", Settings: []meta.ReturnSetting{limit, retentionOff}})
	finish := []meta.UnfinishedTopic{{Name: "t", Settings: []meta.ReturnSetting{retentionOff}}}
	got := UnfinishedAfter(&meta.Return{ToSource: &meta.ToSource{Unfinished: list, Finish: finish}})
	if len(got) != 1 || !slices.Equal(got[0].Settings, []meta.ReturnSetting{limit}) {
		t.Errorf("%+v is left", got)
	}
}
