package switchover

import (
	"errors"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/timeline"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/mirrortest"
)

func TestSwitchoverRejectsUndrainedPartition(t *testing.T) {
	_, _, s := newAttempt(t)
	s.list = nil
	if err := s.order(t.Context()); !errors.Is(err, status.ErrState) || !strings.Contains(err.Error(), "t-0 joined the mirror") || s.isOrdered() {
		t.Errorf("error %v, promotion committed: %v", err, s.isOrdered())
	}
}

func TestRollbackKeepsFailedOverTopicFenced(t *testing.T) {
	src, n, s := newAttempt(t)
	src.answers[askReopen] = []any{[]fenced{}}
	rec, rev := n.Image().Partition(mirrortest.TopicID, 0)
	next := rec.Clone()
	next.Writable, next.Mirror.State, next.Timelines = true, meta.MirrorStopped, timeline.FreshRoot("x")
	next.Promotions = []meta.PromotionRecord{{Mirror: "m", StartID: "s", At: 1}}
	key := n.Image().Keys().Partition(mirrortest.TopicID, 0)
	if _, err := n.Apply(meta.Plan{Why: "promote", If: []meta.Compare{meta.ModRevisionIs(key, rev)}, Then: []meta.Op{meta.Put(key, next.Encode())}}); err != nil {
		t.Fatal(err)
	}
	if report := s.reopen(); len(src.asked) > 0 || !strings.Contains(report, "keep any fence") {
		t.Errorf("requests to the source: %v; report: %s", src.asked, report)
	}
}
