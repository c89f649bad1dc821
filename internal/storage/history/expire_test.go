package history

import (
	"errors"
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// fillAndEmpty returns a time at which the log had records that it has lost since.
func fillAndEmpty(l *testLog) types.Millis {
	l.write(make([]int, 200)...)
	at := l.n.tick()
	l.deleteBefore(l.View().LogEnd - 1)
	l.n.tick()
	return at
}

func wantRestorable(t *testing.T, l *testLog, at types.Millis, want bool) {
	t.Helper()
	if _, _, err := l.restore(at); (err == nil) != want || err != nil && !errors.Is(err, ErrNoHistory) {
		t.Errorf("restore of %s: %v; should succeed: %v", l.TopicPartition(), err, want)
	}
}

func TestHistoryExpiresByTopic(t *testing.T) {
	n := newNode(t, config.Setting{Key: "mirror.history.topics", Value: "secret*=0,long=172800000"})
	secret, long, usual := n.newLog("secrets", nil), n.newLog("long", nil), n.newLog("usual", nil)
	n.tick()
	wantRestorable(t, long, fillAndEmpty(long), true)
	if fillAndEmpty(secret); len(n.removals.of(secret.id)) > 0 {
		t.Error("a topic without history keeps segments")
	}
	atLong, atUsual := fillAndEmpty(long), fillAndEmpty(usual)
	var recent types.Millis
	for range 5 {
		n.clock += 7 * hour
		usual.write(1)
		recent = n.resume()
	}
	wantRestorable(t, long, atLong, true)
	wantRestorable(t, usual, atUsual, false)
	wantRestorable(t, usual, recent, true)
	n.clock += 60 * hour
	if n.tick(); n.removals.usage("/d").bytes != 0 || len(n.journal.files) > 2 || len(n.notices) > 0 {
		t.Errorf("left: %d bytes, %d journal files, %d notices", n.removals.usage("/d").bytes, len(n.journal.files), len(n.notices))
	}
}

func TestHistoryOfAMistakeGivesWayLast(t *testing.T) {
	n := newNode(t)
	mistake, routine := n.newLog("orders", nil), n.newLog("app-repartition", nil)
	n.tick()
	atMistake, older, newer := fillAndEmpty(mistake), fillAndEmpty(routine), fillAndEmpty(routine)
	n.disk.free = n.removals.usage("/d").bytes - 1000
	n.tick()
	n.disk.free = 1 << 40
	wantRestorable(t, routine, older, false)
	wantRestorable(t, routine, newer, true)

	n.disk.free = 1001 // just above a tenth of the disk
	n.tick()
	wantRestorable(t, routine, newer, false)
	wantRestorable(t, mistake, atMistake, true)
	if stat := n.Stats()[0]; !stat.Limited || stat.ReachMs > n.clock-newer {
		t.Errorf("the metrics say %+v", stat)
	}

	n.disk.free = 999
	if n.tick(); n.removals.usage("/d").bytes != 0 {
		t.Errorf("%d bytes are kept on a full disk", n.removals.usage("/d").bytes)
	}
	wantRestorable(t, mistake, atMistake, false)
}

func TestHistoryObeysItsSizeLimit(t *testing.T) {
	n := newNode(t, config.Setting{Key: "mirror.history.max.bytes", Value: "40000"})
	l := n.newLog("orders", nil)
	n.tick()
	first, last := fillAndEmpty(l), types.Millis(0)
	for range 4 {
		last = fillAndEmpty(l)
	}
	if size := n.removals.usage("/d").bytes + n.journal.size(); size > 40000 {
		t.Errorf("the history has %d bytes", size)
	}
	wantRestorable(t, l, first, false)
	wantRestorable(t, l, last, true)
}

func TestPurgeErasesOnceAndKeepsRecording(t *testing.T) {
	n := newNode(t)
	l, other := n.newLog("orders", nil), n.newLog("other", nil)
	n.tick()
	before, atOther := fillAndEmpty(l), fillAndEmpty(other)
	e, _ := n.image.Mirror("m")
	rec := *e.Record
	rec.Purges = map[string]meta.Purge{"orders": {At: n.clock}}
	n.put(n.image.Keys().Mirror("m"), meta.MirrorRecord.Encode(rec))
	if _, err := n.FinishPurge(t.Context(), "m", "orders", n.clock); err != nil || len(n.removals.of(l.id)) > 0 {
		t.Fatal("the purge left segments")
	}
	after := fillAndEmpty(l)
	n.open()
	l.attach()
	other.attach()
	wantRestorable(t, l, before, false)
	wantRestorable(t, l, after, true)
	wantRestorable(t, other, atOther, true)
}

func TestAReplicaBehindAPurgeKeepsNoHistoryUntilItHasCaughtUp(t *testing.T) {
	for name, c := range map[string]struct {
		point   meta.PurgePoint
		catchUp func(*testLog)
	}{
		"deletion":   {meta.PurgePoint{Start: 200}, func(l *testLog) { l.deleteBefore(200) }},
		"compaction": {meta.PurgePoint{Cleaned: 150}, (*testLog).compact},
	} {
		n := newNode(t)
		l := n.newLog("orders", nil)
		l.write(make([]int, 200)...)
		n.tick()
		e, _ := n.image.Mirror("m")
		rec := *e.Record
		rec.Purges = map[string]meta.Purge{"orders": {At: n.clock, Points: []meta.PurgePoint{c.point}}}
		n.put(n.image.Keys().Mirror("m"), rec.Encode())
		behind := n.tick()
		wantRestorable(t, l, behind, false)
		n.restart(l)
		n.resume()
		c.catchUp(l)
		caughtUp := n.tick()
		if size := n.removals.usage("/d").bytes; size > 0 {
			t.Errorf("%s: %d erased bytes are kept", name, size)
		}
		wantRestorable(t, l, behind, false)
		wantRestorable(t, l, caughtUp, true)
	}
}

func TestDeletingTheMirrorLeavesNoFile(t *testing.T) {
	n := newNode(t)
	l := n.newLog("orders", nil)
	n.tick()
	fillAndEmpty(l)
	n.revision++
	n.image, _ = n.image.Apply(meta.Events{Revision: n.revision, Events: []meta.Event{{Kind: meta.EventDelete, KV: meta.KV{Key: n.image.Keys().Mirror("m"), ModRevision: n.revision}}}})
	n.tick()
	n.tick()
	if left := append(must(n.disk.List(n.journal.dir)), must(n.disk.List(segmentsDir("/d")))...); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func TestHistoryGivesWayForInodes(t *testing.T) {
	n := newNode(t)
	mistake, routine := n.newLog("orders", nil), n.newLog("app-repartition", nil)
	n.tick()
	atMistake, atRoutine := fillAndEmpty(mistake), fillAndEmpty(routine)
	n.disk.freeInodes = 101 // just above a tenth
	n.tick()
	wantRestorable(t, routine, atRoutine, false)
	wantRestorable(t, mistake, atMistake, true)
	n.disk.freeInodes = 99
	n.tick()
	wantRestorable(t, mistake, atMistake, false)
}

func TestAFailedLinkShortensTheReportedReach(t *testing.T) {
	n := newNode(t)
	l := n.newLog("orders", nil)
	n.tick()
	n.disk.noLinks = true
	lost := fillAndEmpty(l)
	n.disk.noLinks = false
	n.resume()
	reach := n.Report("m").Replicas[0]
	if reach.From <= lost || reach.Limit != LimitError {
		t.Errorf("the history claims %+v, although it has lost %d", reach, lost)
	}
	wantRestorable(t, l, reach.From, true)
}
