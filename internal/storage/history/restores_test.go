package history

import (
	"testing"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

func (n *node) setRestore(phase meta.ReturnPhase, started types.Millis, to meta.ToSource, topics ...meta.ReturnTopic) {
	n.changeMirror(func(rec *meta.MirrorRecord) {
		rec.SourceRestore = &meta.Return{ID: "r", Phase: phase, StartedAt: started, ToSource: &to, Topics: topics}
	})
}

func readACL(principal string) acl.Binding {
	return acl.Binding{Resource: acl.Topic, Pattern: acl.Literal, Name: "orders", Principal: principal, Host: "*", Operation: acl.Read, Permission: acl.Allow}
}

func TestARestoreDoesNotReportItsOwnWork(t *testing.T) {
	for _, away := range []bool{false, true} {
		n := newNode(t)
		poll := func(offset types.Offset, acls ...acl.Binding) {
			n.SeeGroup("m", "g", true, map[Position]Offset{{TopicPartition: types.TopicPartition{Topic: "orders"}}: {Offset: offset}})
			n.SeeACLs("m", acls)
			n.resume()
		}
		poll(90, readACL("User:a"), readACL("User:b"))
		to := meta.ToSource{Offsets: []meta.RestoredOffset{{Group: "g", Topic: "orders", Offset: 50}}, RemoveACLs: []acl.Binding{readACL("User:b")}}
		n.setRestore(meta.ReturnDone, n.clock, to)
		if away {
			n.clock += hour
			n.restart()
		}
		n.tick() // the restore has ended before the next poll
		poll(60, readACL("User:a"))
		if notices := n.Report("m").Notices; len(notices) > 0 {
			t.Errorf("away %v: %+v", away, notices)
		}
		poll(10)
		if notices := n.Report("m").Notices; len(notices) != 2 {
			t.Errorf("away %v: later mistakes are reported as %+v", away, notices)
		}
	}
}

func TestFinishingARestoreIsNotAMistake(t *testing.T) {
	n := newNode(t)
	finished, other := n.newLog("orders", map[string]string{"retention.ms": "-1"}), n.newLog("prices", map[string]string{"retention.ms": "-1"})
	n.tick()
	n.setRestore(meta.ReturnDone, n.clock, meta.ToSource{Finish: []meta.UnfinishedTopic{{Name: "orders"}}})
	n.tick()
	n.setTopic(finished.id.Topic, "orders", map[string]string{"retention.ms": "3600000"})
	n.setTopic(other.id.Topic, "prices", map[string]string{"retention.ms": "3600000"})
	n.tick()
	if notices := n.Report("m").Notices; len(notices) != 1 || notices[0].Topic != "prices" {
		t.Errorf("notices: %+v", notices)
	}
}

func TestTheStateBeforeARestoreGivesWayLast(t *testing.T) {
	n := newNode(t)
	replaced, routine := n.newLog("orders", nil), n.newLog("app-repartition", nil)
	replaced.write(make([]int, 200)...)
	before := n.resume()
	n.setRestore(meta.RestoreStaging, n.clock, meta.ToSource{Replace: true}, meta.ReturnTopic{Name: "orders"})
	n.tick()
	replaced.deleteBefore(200)
	n.tick()
	n.changeMirror(func(rec *meta.MirrorRecord) { rec.SourceRestore = nil })
	newer := fillAndEmpty(routine)
	n.disk.free = 1001
	n.tick()
	wantRestorable(t, routine, newer, false)
	wantRestorable(t, replaced, before, true)
	if notices := n.Report("m").Notices; len(notices) > 0 {
		t.Errorf("notices: %+v", notices)
	}
}

func TestRemovedACLsAreCountedOneByOne(t *testing.T) {
	n := newNode(t)
	n.SeeACLs("m", []acl.Binding{readACL("User:a"), readACL("User:b"), readACL("User:c")})
	n.tick()
	n.SeeACLs("m", nil)
	n.tick()
	// Another node may see the same ACLs go in two steps, and the parts must then be the same.
	if sizes := n.Report("m").Notices[0].Sizes; len(sizes) != 3 || sizes[readACL("User:b").ID()] != 1 {
		t.Errorf("sizes: %v", sizes)
	}
}
