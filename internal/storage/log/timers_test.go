package log

import (
	"testing"
)

func TestASegmentRollsAfterAWeek(t *testing.T) {
	l, _ := mustOpen(t, options(memFS(t)))
	lead(t, l, spec{n: 1, ts: 1})
	lead(t, l, spec{n: 1, ts: 1 + l.cfg.SegmentMs})
	before := len(l.segs)
	lead(t, l, spec{n: 1, ts: 2 + l.cfg.SegmentMs})
	if before != 1 || len(l.segs) != 2 {
		t.Errorf("%d segments at segment.ms, and %d after it", before, len(l.segs))
	}
}

func TestFollowingADeletionExpiresNoProducer(t *testing.T) {
	o := options(memFS(t))
	o.Config.ProducerIDExpirationMs = 1
	l, _ := mustOpen(t, o)
	lead(t, l, spec{n: 1, ts: 1, pid: 7})
	if _, err := l.RemoveDeletedSegment(); err != nil || len(l.Producers()) != 1 {
		t.Errorf("producers %+v, %v", l.Producers(), err)
	}
}
