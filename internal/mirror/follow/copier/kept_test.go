package copier

import (
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

func TestADeletionIsNoFailureWhileItIsBeingRecorded(t *testing.T) {
	var c Copier
	c.status.Store(&shown{Status: core.Status{Reason: core.SourceTopicGone, Facts: core.Facts{SeenAt: types.NoTimestamp}}})
	for state, want := range map[string]core.Reason{meta.MirrorMirroring: core.SourceLeaderMoved,
		meta.MirrorFailed: core.SourceTopicGone} {
		p := status.PartitionStatus{State: state}
		c.Describe(&p)
		if p.State != state || p.Reason != string(want) {
			t.Errorf("%s is shown as %s %s", state, p.State, p.Reason)
		}
	}
}
