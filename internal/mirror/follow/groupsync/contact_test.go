package groupsync

import (
	"testing"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/testkit/mirrortest"
)

func TestAnOutageEndsThePeriodOfContact(t *testing.T) {
	env := mirrortest.NewEnv(t, host.Options{Node: mirrortest.NewNode(t, 1)})
	g := New(mirrortest.NewLink(t, env, "m", &listingSource{}), peer.NewRouter(env))
	for _, c := range []struct{ at, since types.Millis }{{5, 5}, {6, 5}, {8, 8}, {2, 2}} {
		g.noteContact(c.at * contactGap)
		if since, until := g.Contact(); since != c.since*contactGap || until != c.at*contactGap {
			t.Errorf("%+v: in contact from %d to %d", c, since, until)
		}
	}
}

func TestOnlyOffsetsThatTheSourceWasSeenWithoutAreDropped(t *testing.T) {
	tp := types.TopicPartition{Topic: "t"}
	g := &Syncer{contactUntil: 1, groups: map[string]*syncedGroup{
		"unreadable": {},
		"present":    {source: groupOffsets{tp: {}}},
		"moved on":   {source: groupOffsets{{Topic: "other"}: {}}},
		"emptied":    {source: groupOffsets{tp: {}}, emptied: true},
	}}
	for name, want := range map[string]bool{"unreadable": false, "present": false, "moved on": true, "emptied": true,
		"deleted": true} {
		if g.Dropped(name, tp) != want {
			t.Errorf("%s: dropped is %t", name, !want)
		}
	}
	shown := describeGroup("emptied", *g.groups["emptied"], nil, nil, time.Time{})
	if shown[0].Source != types.NoOffset || shown[0].Reason != groupDeleted {
		t.Errorf("deleted offsets are shown as %+v", shown)
	}
}
