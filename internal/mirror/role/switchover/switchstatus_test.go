package switchover

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/testkit/mirrortest"
)

// switchStatusOf is what `mirror status` tells of the switchover.
func (s *sides) switchStatusOf(t *testing.T) status.SwitchoverStatus {
	t.Helper()
	s.svc.deps.Running = func(string) (*host.Link, *groupsync.Syncer) { return s.link, nil }
	st := s.svc.Status(s.svc.env.Node.Image(), s.presentRecord())
	if st == nil {
		return status.SwitchoverStatus{}
	}
	return *st
}

// TestStatusShowsASwitchover: from its begin to the end of its way back, who works at it, since
// when, what is in the way, and what can be done.
func TestStatusShowsASwitchover(t *testing.T) {
	src, n, s := newAttempt(t)
	says := func(st status.SwitchoverStatus, state, words string, atWork bool) {
		t.Helper()
		if st.Attempt != 1 || st.State != state || st.Broker != 1 || st.AtWork != atWork || st.Since != 1 || !strings.Contains(st.Message, words) {
			t.Errorf("it says %+v, not %q", st, words)
		}
	}
	says(s.switchStatusOf(t), meta.SwitchWorking, "in progress on broker 1; the source is fenced", true)

	// The source isn't there: it stays closed, and goes on by itself.
	s.end()
	src.answers[askTakeBack] = []any{errors.New("a:1: can't be reached"), []fenced{{TopicPartition: s.list[0].tp, Opened: true}}}
	if given, err := s.svc.giveUp(t.Context(), "m", meta.Attempt{}, registeredIn(n.Image())); err != nil {
		t.Fatal(err)
	} else if err = s.svc.takeBack(t.Context(), s.link, given, 1); err == nil {
		t.Fatal("a source that is away was opened")
	} else {
		s.link.Health.Failed(host.SyncSwitch, err)
	}
	if got := firstLines("a\nb\nc\nd\ne"); got != "a; b; c; and 2 more" || firstLines("a\nb") != "a; b" || firstLines("") != "" {
		t.Errorf("of many partitions: %q", got)
	}
	st := s.switchStatusOf(t)
	says(st, meta.SwitchReturning, "fence yet: a:1: can't be reached", true)
	if !strings.Contains(st.Message, "`tidemark mirror reopen` at the source") || st.Error == "" {
		t.Errorf("no way out in %+v", st)
	}
	s.svc.FinishRollback(t.Context(), s.link)
	says(s.switchStatusOf(t), meta.SwitchOver, "was canceled", true)
	if text, err := json.Marshal(status.Status{}); err != nil || strings.Contains(string(text), "switchover") {
		t.Errorf("a mirror without any: %s", text)
	}
}

// TestStatusOfASwitchoverThatNobodyTakesBack names the command at the source.
func TestStatusOfASwitchoverThatNobodyTakesBack(t *testing.T) {
	_, n, s := newAttempt(t)
	rec := *s.presentRecord()
	lost := *rec.Switch
	lost.Broker, lost.BrokerEpoch = 9, 99
	rec.Switch = &lost
	put := func() status.SwitchoverStatus {
		t.Helper()
		if _, err := n.Apply(meta.Plan{Why: "test", If: []meta.Compare{}, Then: []meta.Op{meta.Put(meta.KeysOf(mirrortest.ClusterID).Mirror("m"), rec.Encode())}}); err != nil {
			t.Fatal(err)
		}
		return s.switchStatusOf(t)
	}
	if st := put(); st.AtWork || !strings.Contains(st.Message, "broker 9 was running it and is gone; another broker will cancel it") {
		t.Errorf("of a lost broker: %+v", st)
	}
	rec.Want = meta.WantStopped
	if st := put(); !strings.Contains(st.Message, "since been failed over") || !strings.Contains(st.Message, "`tidemark mirror reopen` to allow writes") {
		t.Errorf("of a mirror that was failed over: %+v", st)
	}
	rec.Want, lost.Attempt.Restore = meta.WantRunning, "another"
	if st := put(); !strings.Contains(st.Message, "restored from a backup") {
		t.Errorf("of metadata from a backup: %+v", st)
	}
	rec.StartID = "later"
	if st := put(); st != (status.SwitchoverStatus{}) {
		t.Errorf("of an earlier start: %+v", st)
	}
}
