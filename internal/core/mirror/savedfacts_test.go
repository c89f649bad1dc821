package mirror

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// sharingWorld is a mirror that has caught up, with one slot for shared offsets.
type sharingWorld struct {
	*world
	saved *meta.SavedOffsets
}

func newSharingWorld() *sharingWorld {
	policy := testPolicy()
	policy.SeenEvery, policy.SharesFacts = 60_000, true
	w := &sharingWorld{world: newWorld(policy)}
	w.show()
	w.produceAfter(0, 1)
	return w
}

func (w *sharingWorld) produceAfter(pause types.Millis, records int) {
	w.now += pause
	for range records {
		w.source.Write(w.source.epoch, "a")
	}
	w.settle(200, false)
}

func (w *sharingWorld) save() bool {
	s, ok := w.machine.UnsavedOffsets()
	if ok {
		w.saved = &s
		w.step(FactsSaved{Offsets: s})
	}
	return ok
}

func (w *sharingWorld) stored() Facts { return storedFacts(w.rec.Mirror, w.saved) }

func TestBusyPartitionLeavesItsRecordAlone(t *testing.T) {
	for _, pause := range []types.Millis{1000, 40_000, 600_000} {
		w := newSharingWorld()
		written := w.rec.Mirror.SourceSeenAt
		for range 100 {
			if w.produceAfter(pause, 1); !w.save() || w.stored() != w.machine.Facts() {
				t.Fatalf("every %d ms: stored %+v, seen %+v", pause, w.stored(), w.machine.Facts())
			}
		}
		if w.rec.Mirror.SourceSeenAt != written || w.save() || !w.machine.Status(w.now, w.view()).Quiet {
			t.Errorf("every %d ms: the record was written, or the partition does not rest", pause)
		}
	}
}

func TestFactsThatAreNotSharedReachTheRecord(t *testing.T) {
	for name, change := range map[string]func(w *sharingWorld){
		"no shared save within a minute": func(w *sharingWorld) {
			w.produceAfter(600_000, 1)
			w.produceAfter(60_000, 1)
		},
		"an election at the source": func(w *sharingWorld) {
			w.source.elect(2, w.source.End)
			w.produceAfter(1000, 1)
			if w.save() {
				t.Error("a new leader epoch was left to a shared record")
			}
			w.produceAfter(60_000, 1)
		},
		"lag after a quiet time": func(w *sharingWorld) { w.produceAfter(600_000, 2*w.batch) },
	} {
		w := newSharingWorld()
		w.save()
		if change(w); storedFacts(w.rec.Mirror, nil).End != w.source.End || w.stored().End != w.source.End || w.rec.Mirror.SourceEpochMax != w.source.epoch {
			t.Errorf("%s: the record has %+v, and the source ends at %d", name, w.rec.Mirror, w.source.End)
		}
	}
}

func TestALateSaveDoesNotHideAChange(t *testing.T) {
	w := newSharingWorld()
	w.produceAfter(1000, 1)
	late, _ := w.machine.UnsavedOffsets()
	w.produceAfter(60_000, 1) // writes the record
	w.produceAfter(1000, 1)
	w.saved = &late
	w.step(FactsSaved{Offsets: late})
	if got := w.stored().End; got != w.source.End-1 || !w.save() || w.stored().End != w.source.End {
		t.Errorf("stored end %d, then %d; the source ends at %d", got, w.stored().End, w.source.End)
	}
}

// A follower's machine exists from the adoption on, and fetches nothing from the source itself.
func TestANewLeaderKnowsWhatItsPredecessorSaw(t *testing.T) {
	w := newSharingWorld()
	adopted := w.rec.Clone()
	adopted.Mirror.Copied, adopted.Mirror.SourceEnd, adopted.Mirror.SourceSeenAt = false, 0, 0
	w.produceAfter(1000, 2)
	w.save()
	want := w.machine.Facts()
	follower, restarted := New(w.policy), New(w.policy)
	follower.Step(w.now, w.view(), RecordShown{Record: &adopted}, &Effects{})
	unelected, _ := follower.FactsAsLeader(w.rec.Mirror, w.saved)
	for name, m := range map[string]*Partition{"follower": follower, "restarted": restarted} {
		if m.Step(w.now, w.view(), RecordShown{Record: &w.rec, Leading: true, Saved: w.saved}, &Effects{}); m.Facts() != want {
			t.Errorf("%s: %+v, want %+v", name, m.Facts(), want)
		}
	}
	for _, facts := range []*Facts{nil, &unelected} { // promoted before its machine has learned of the election
		done, err := Promote(&w.rec, PromoteRequest{TimelineID: "new", Own: w.view(), Facts: facts, Saved: w.saved})
		if made := done.Made; err != nil || made.SourceEnd != want.End || made.SourceSeenAt != want.SeenAt || made.NeverFetched {
			t.Errorf("promoted with %+v: %+v, %v", facts, made, err)
		}
	}
}

func TestClocksDoNotDecideWhichFactsAreNewer(t *testing.T) {
	w := newSharingWorld()
	w.produceAfter(3_600_000, 1) // by a clock that is an hour ahead
	w.save()
	first := w.machine
	first.Step(w.now, w.view(), RecordShown{Record: &w.rec}, &Effects{})

	w.machine, w.pending, w.now = New(w.policy), nil, 10_000
	w.step(RecordShown{Record: &w.rec, Leading: true, AllFetched: true, Saved: w.saved})
	w.produceAfter(1000, 2)
	live, _ := w.machine.FactsAsLeader(w.rec.Mirror, w.saved)
	done, err := Promote(&w.rec, PromoteRequest{TimelineID: "new", Own: w.view(), Facts: &live, Saved: w.saved})
	if err != nil || done.Made.SourceEnd != w.source.End {
		t.Errorf("the second leader is promoted with the end %d instead of %d: %v", done.Made.SourceEnd, w.source.End, err)
	}

	w.save()
	if first.Step(w.now, w.view(), RecordShown{Record: &w.rec, Leading: true, Saved: w.saved}, &Effects{}); first.Facts().End != w.source.End {
		t.Errorf("the first leader returns with the end %d instead of %d", first.Facts().End, w.source.End)
	}
}

func TestAReelectedLeaderKeepsItsUnsavedFacts(t *testing.T) {
	w := newSharingWorld()
	w.produceAfter(1000, 1)
	w.save()
	w.produceAfter(1000, 1)
	w.step(RecordShown{Record: &w.rec})
	if w.step(RecordShown{Record: &w.rec, Leading: true, Saved: w.saved}); w.machine.Facts().End != w.source.End {
		t.Errorf("the end is %d instead of %d", w.machine.Facts().End, w.source.End)
	}
}

func TestTheEpochOfAFenceWaitsForThePromotion(t *testing.T) {
	for _, fenced := range []bool{false, true} {
		w := newSharingWorld()
		w.produceAfter(1000, 1)
		w.save()
		w.source.fenced = fenced
		w.source.elect(2, w.source.End)
		w.produceAfter(600_000, 0)
		w.step(Tick{})
		w.settle(200, false)
		if written := w.rec.Mirror.SourceEpochMax == 2; written == fenced || w.machine.Facts().LeaderEpoch != 2 {
			t.Errorf("fenced %v: the record has %+v, and the machine %+v", fenced, w.rec.Mirror, w.machine.Facts())
		}
		w.now += 60_000
		w.step(Tick{})
		w.settle(200, false)
		if w.rec.Mirror.SourceEpochMax != 2 {
			t.Errorf("fenced %v: a minute later, the record has %+v", fenced, w.rec.Mirror)
		}
	}
}

func TestTicksLetAnIdleCompactedPartitionFinishItsFetch(t *testing.T) {
	policy := testPolicy()
	policy.SeenEvery, policy.Compacted, policy.DeleteRetention = 60_000, true, 1000
	w := &sharingWorld{world: newWorld(policy)}
	w.show()
	w.produceAfter(0, 1)
	w.now += policy.SeenEvery + 1000
	w.step(Tick{})
	if !w.machine.save.pending || w.machine.phase != fetching {
		t.Fatal("the time of the last contact is not written while the partition fetches")
	}
	for i := 0; i < 10 && w.machine.save.pending; i++ {
		w.settle(1, false)
	}
	fetch := w.machine.ticket
	w.now += 100
	w.step(Tick{})
	if w.machine.ticket != fetch {
		t.Error("another write has interrupted the fetch that would renew that time")
	}
}
