package copier

import (
	"testing"

	"tidemark/internal/core/types"
)

func TestADeletionIsPendingUnlessItIsDeferredOnPurpose(t *testing.T) {
	c := &Copier{set: &Set{}}
	for _, step := range []struct {
		name        string
		limit       types.Offset
		known       bool
		wantLimit   types.Offset
		wantPending int64
	}{
		{"the transaction history is not open yet", 40, false, 0, 30},
		{"a failover may need the records", 0, true, 0, 0},
		{"the history is busy during that time", 40, false, 0, 0},
		{"the deletion is allowed", 40, true, 40, 30},
	} {
		c.set.hooks.LimitLogStart = func(types.TopicPartition, types.Offset) (types.Offset, bool) { return step.limit, step.known }
		limit := c.limitLogStart(40)
		if pending := c.pendingDeletion(10, 100, 40); limit != step.wantLimit || pending != step.wantPending {
			t.Errorf("%s: limit %d with %d offsets pending", step.name, limit, pending)
		}
	}
	if deleted, short := c.pendingDeletion(40, 100, 40), c.pendingDeletion(10, 20, 40); deleted != 0 || short != 10 {
		t.Errorf("%d offsets are pending after the deletion, and %d in a log of 10", deleted, short)
	}
	c.keepsHistory.Store(true)
	if pending := c.pendingDeletion(10, 100, 40); pending != 0 {
		t.Errorf("%d offsets are pending on a standby with its own retention", pending)
	}
}
