package mirror

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/mirrortest"
)

func TestSettledPromotionIsReconciled(t *testing.T) {
	m := newTestMirrors(t, host.Options{Node: mirrortest.NewNode(t, 1)})
	id := meta.PartitionID{Topic: mirrortest.TopicID}
	m.promotions.Begin(id)
	m.promotions.Settle(id)
	if !m.changed[id] || len(m.wake) == 0 {
		t.Error("the partition is not reconciled again")
	}
}
