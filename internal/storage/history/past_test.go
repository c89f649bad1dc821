package history

import (
	"math/rand/v2"
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
)

type snapshot struct {
	at        types.Millis
	records   []string
	truncated bool
}

// play changes a log at random, and returns its records at each recorded time.
func play(n *node, l *testLog, rnd *rand.Rand) (states []snapshot) {
	for range 60 {
		v := l.View()
		switch op := rnd.IntN(20); {
		case op < 8:
			l.write(rnd.IntN(6), rnd.IntN(6), rnd.IntN(6))
		case op < 10:
			l.deleteBefore(v.LogStart + types.Offset(rnd.Int64N(int64(v.LogEnd-v.LogStart)+3)))
		case op < 13:
			l.compact()
		case op < 14 && v.LogEnd-1 > max(v.LogStart, l.Cleaned()):
			must(l.Cut(v.LogEnd-1, log.CutReason{}))
			l.replica.Observe(l.View())
			l.epoch++
			l.write(0, 1)
			for i := range states {
				states[i].truncated = true
			}
		case op < 15:
			n.tick()
			n.restart(l)
			n.resume()
		default:
			states = append(states, snapshot{at: n.tick(), records: records(l.Log, v.HighWatermark)})
		}
	}
	return states
}

func TestEveryRecordedMomentIsRestored(t *testing.T) {
	exact := 0
	for seed := range uint64(40) {
		n := newNode(t)
		l := n.newLog("orders", nil)
		n.tick()
		states := play(n, l, rand.New(rand.NewPCG(seed, 0)))
		if seed%3 == 0 {
			must(l.Delete())
			l.replica.Detach()
		}
		for _, s := range states {
			got, e, err := l.restore(s.at)
			switch {
			case err != nil:
				t.Fatalf("seed %d: %v", seed, err)
			case e.End == e.High && slices.Equal(got, s.records):
				exact++
			case e.End == e.High || !s.truncated || len(got) > len(s.records) || !slices.Equal(got, s.records[:len(got)]):
				t.Fatalf("seed %d, %+v:\nrestored %v\nwas      %v", seed, e, got, s.records)
			}
		}
	}
	if exact < 300 {
		t.Errorf("only %d moments were restored whole", exact)
	}
}

// A loss of power can take a removal whose segments the log has already replaced.
func TestALostRemovalNeverYieldsOtherRecords(t *testing.T) {
	rejected := 0
	for seed := range uint64(40) {
		n, rnd := newNode(t), rand.New(rand.NewPCG(seed, 1))
		l := n.newLog("orders", nil)
		n.tick()
		states := play(n, l, rnd)
		if removals := n.removals.all(); len(removals) > 0 {
			n.removals.remove(removals[rnd.IntN(len(removals))])
		}
		for _, s := range states {
			got, e, err := l.restore(s.at)
			if err != nil {
				rejected++
			} else if e.End == e.High && !slices.Equal(got, s.records) {
				t.Fatalf("seed %d:\nrestored %v\nwas      %v", seed, got, s.records)
			}
		}
	}
	if rejected == 0 {
		t.Error("no restore needed the lost removal")
	}
}

func TestARestoreHasNothingFromAfterItsTime(t *testing.T) {
	n := newNode(t)
	l := n.newLog("orders", nil)
	l.write(1)
	n.tick()
	l.write(2)
	second := n.tick()
	for at, want := range map[types.Millis]int{second - 1: 1, second: 2} {
		if got, _, err := l.restore(at); err != nil || len(got) != want {
			t.Errorf("%d ms after the second record: %v, %v", at-second, got, err)
		}
	}
}

func TestAnIdleNodeWritesOnlyAnEmptyFrame(t *testing.T) {
	n := newNode(t)
	n.newLog("orders", nil).write(1)
	n.resume()
	size := n.journal.size()
	n.tick()
	if grown := n.journal.size() - size; size == 0 || grown > headerBytes+6 {
		t.Errorf("the journal of %d bytes grew by %d", size, grown)
	}
}

func TestTheJournalSaysWhenPollsHadFailed(t *testing.T) {
	n := newNode(t)
	never := n.tick()
	n.SeeGroupList("m", nil)
	polled := n.tick()
	n.clock += hour
	cutOff := n.resume()
	n.SeeGroupList("m", nil)
	for at, want := range map[types.Millis]types.Millis{never: 0, polled: -1, cutOff: polled + n.Interval(), n.tick(): -1} {
		if since, stale := must(n.At("m", at)).Stale(Groups); stale != (want >= 0) || stale && since != want {
			t.Errorf("at %d: stale %v since %d, want %d", at, stale, since, want)
		}
	}
}
