package history

import (
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func wantRecords(t *testing.T, l *testLog, at types.Millis, want int) {
	t.Helper()
	if got, _, err := l.restore(at); err != nil || len(got) != want {
		t.Errorf("%d ms ago: %d records, want %d: %v", l.n.clock-at, len(got), want, err)
	}
}

func wantGap(t *testing.T, n *node, at types.Millis, cause string) Gap {
	t.Helper()
	_, err := n.At("m", at)
	gap, _ := errors.AsType[GapError](err)
	if gap.Cause != cause {
		t.Fatalf("%d ms ago: %v, want a gap because of %s", n.clock-at, err, cause)
	}
	return gap.Gap
}

func idleFor(n *node, d types.Millis) {
	for end := n.clock + d; n.clock < end; {
		n.tick()
	}
}

func TestEveryInterruptionIsAGapBetweenKnownTimes(t *testing.T) {
	const length = 10 * 60_000
	for cause, interrupt := range map[string]func(*node, *testLog){
		GapDown:      func(n *node, l *testLog) { n.clock += length; n.restart(l) },
		GapStalled:   func(n *node, _ *testLog) { n.clock += length },
		GapClockJump: func(n *node, _ *testLog) { n.setClock(length) },
		GapUnreachable: func(n *node, _ *testLog) {
			n.unreachable = true
			idleFor(n, length)
			n.unreachable = false
		},
		GapPaused: func(n *node, _ *testLog) {
			n.changeMirror(func(rec *meta.MirrorRecord) { rec.Want = meta.WantPaused })
			for end := n.clock + length; n.clock < end; n.clock += n.Interval() {
				n.Record()
			}
			n.changeMirror(func(rec *meta.MirrorRecord) { rec.Want = meta.WantRunning })
		},
	} {
		t.Run(cause, func(t *testing.T) {
			n := newNode(t)
			l := n.newLog("orders", nil)
			l.write(1)
			idleFor(n, length)
			before := n.tick()
			interrupt(n, l)
			l.write(2)
			n.resume()
			n.restart(l)
			gap := wantGap(t, n, before+length/2, cause)
			if gap.From < before || gap.From > before+4*n.Interval() {
				t.Errorf("the gap begins %d ms after the last poll", gap.From-before)
			}
			wantRecords(t, l, before-length/2, 1) // an idle source is no gap
			wantRecords(t, l, gap.From, 1)
			wantRecords(t, l, gap.To, 2)
		})
	}
}

func TestASilentSourceIsAGap(t *testing.T) {
	n := newNode(t)
	n.newLog("orders", nil)
	heard := n.resume()
	for range 10 {
		n.clock += n.Interval()
		n.Record()
	}
	if gap := wantGap(t, n, heard+4*n.Interval(), GapUnreachable); gap.To != 0 {
		t.Errorf("the gap has ended: %+v", gap)
	}
}

func TestAChangeDuringAGapIsUndoneByTheTimeBeforeIt(t *testing.T) {
	n := newNode(t)
	l := n.newLog("orders", nil)
	l.write(make([]int, 20)...)
	n.resume()
	n.unreachable = true
	idleFor(n, 60_000)
	n.unreachable = false
	l.deleteBefore(20)
	n.resume()
	notices := n.Report("m").Notices
	if len(notices) != 1 || !notices[0].Late {
		t.Fatalf("notices: %+v", notices)
	}
	wantRecords(t, l, notices[0].Before, 20)
}

func TestAClockThatWasAheadLeavesNoStaleStateAndExpiresNothing(t *testing.T) {
	for _, jump := range []types.Millis{hour, 1000 * hour} {
		for _, restarts := range []bool{false, true} {
			n := newNode(t)
			l := n.newLog("orders", nil)
			setClock := func(by types.Millis) {
				if n.setClock(by); restarts {
					n.restart(l)
				}
			}
			n.tick()
			old := fillAndEmpty(l)
			setClock(jump)
			fillAndEmpty(l)
			idleFor(n, 2*expiryEvery)
			wantRecords(t, l, old, 200)
			setClock(-jump)
			wrong := n.clock - 10_000
			n.tick()
			idleFor(n, clockSettlesMs)
			n.resume()
			idleFor(n, 2*JoinWithin)
			recent := fillAndEmpty(l)
			n.restart(l)
			n.resume()
			wantGap(t, n, wrong, GapClockJump)
			wantRecords(t, l, old, 200)
			wantRecords(t, l, recent, 201)
			for _, notice := range n.Report("m").Notices {
				if _, _, err := l.restore(notice.Before); err != nil || notice.At > n.clock {
					t.Errorf("a jump of %d: %+v: %v", jump, notice, err)
				}
			}
			n.clock += 25 * hour
			if n.tick(); n.removals.usage("/d").any() {
				t.Errorf("a jump of %d keeps segments for longer than the window", jump)
			}
		}
	}
}

func TestAStartWithAStaleClockDiscardsNothing(t *testing.T) {
	n := newNode(t)
	l := n.newLog("orders", nil)
	n.tick()
	n.clock += 2 * hour
	n.restart(l)
	n.resume()
	recent := fillAndEmpty(l)
	n.setClock(-hour) // into the outage
	n.restart(l)
	idleFor(n, 60_000)
	n.setClock(hour)
	n.resume()
	wantRecords(t, l, recent, 200)
}

func TestAClockThatIsSetBackNeverGivesATimeTwoMeanings(t *testing.T) {
	const back = 5 * 60_000
	n := newNode(t)
	l := n.newLog("orders", nil)
	l.write(1)
	idleFor(n, 2*back)
	last := n.tick()
	n.setClock(-back)
	n.tick()
	l.write(2)
	n.tick()
	wantGap(t, n, n.clock, GapClockJump)
	wantRecords(t, l, last, 1)
	wantRecords(t, l, last-back/2, 1)
	wantGap(t, n, last+1, GapClockJump)
	idleFor(n, back)
	wantGap(t, n, last-back/2, GapClockJump)
	wantRecords(t, l, last-back-60_000, 1)
	wantRecords(t, l, n.resume(), 2)
}

func TestTheHistoryKnowsWhenItWasBehindTheSource(t *testing.T) {
	n := newNode(t)
	l := n.newLog("orders", nil)
	l.write(1, 2)
	for i, step := range []struct {
		start, end types.Offset
		want       SourceRange
	}{
		{0, 2, SourceRange{}},
		{1, 9, SourceRange{Start: 1}}, // just written
		{1, 12, SourceRange{Start: 1, End: 9}},
		{-1, -1, SourceRange{Start: 1, Unreachable: true}},
		{1, 20, SourceRange{Start: 1, End: 20}},
	} {
		n.SeeSource(l.id, step.start, step.end)
		if got := must(n.At("m", n.tick())).Source(l.id); got == nil || *got != step.want {
			t.Errorf("step %d: %+v, want %+v", i, got, step.want)
		}
	}
}
