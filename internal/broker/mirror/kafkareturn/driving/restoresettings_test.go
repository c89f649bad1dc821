package driving

import (
	"slices"
	"testing"

	"tidemark/internal/broker/mirror/kafkaadmin"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
)

func TestResumingAnOldRestoreClearsOnlyUnsetKeysAndAFreeze(t *testing.T) {
	planned := []meta.ReturnSetting{{Key: writeback.MaxBytes}, {Key: writeback.RetentionBytes, Before: "5"}, {Key: writeback.RetentionMs, Before: "5"}}
	present := map[string]string{writeback.MaxBytes: writeback.FrozenBytes, writeback.RetentionMs: "-1"}
	got := kafkaadmin.UnsetKeys(keepingPresent(planned, present), writeback.After)
	if !slices.Equal(got, []string{writeback.MaxBytes, writeback.RetentionBytes}) {
		t.Errorf("clears %q", got)
	}
}
