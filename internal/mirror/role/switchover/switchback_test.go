package switchover

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/asserttest"
	"tidemark/internal/testkit/mirrortest"
)

// newAttempt is a switchover of a running mirror that has begun.
func newAttempt(t *testing.T) (*scriptedSource, *mirrortest.Node, *sides) {
	t.Helper()
	n := mirrortest.NewNode(t, 1)
	keys := meta.KeysOf(mirrortest.ClusterID)
	n.Put(t, keys.Name("t"), meta.NameRecord{ID: mirrortest.TopicID}.Encode())
	n.Put(t, keys.Mirror("m"), meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}.Encode())
	src := &scriptedSource{answers: map[string][]any{}}
	src.topic = source.Topic{Name: "t", ID: mirrortest.TopicID, Partitions: []source.Partition{{Leader: 7, LeaderEpoch: 3}}}
	m := newTestSwitchover(t, host.Options{Node: n})
	r := mirrortest.NewLink(t, m.env, "m", src)
	e, _ := n.Image().Mirror("m")
	r.SetRecord(e.Record)
	s := &sides{svc: m, link: r, name: "m", start: "s", timeout: time.Second, tidemark: true}
	if err := s.begin(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.list = []switched{{id: meta.PartitionID{Topic: mirrortest.TopicID}, tp: types.TopicPartition{Topic: "t"}, leader: 7}}
	return src, n, s
}

func (s *sides) state(t *testing.T) string {
	t.Helper()
	e, ok := s.svc.env.Node.Image().Mirror("m")
	if !ok || e.Record.Switch == nil {
		return ""
	}
	return e.Record.Switch.State
}

// TestAnOrderWhoseAnswerIsLost: the order was committed, and its node doesn't know: it asks
// its source for nothing, and finds out. The operator was told that it went back.
func TestAnOrderWhoseAnswerIsLost(t *testing.T) {
	src, n, s := newAttempt(t)
	n.After = func(meta.Plan) error { n.After = nil; return errors.New("the answer is lost") }
	if err := s.order(t.Context()); err == nil {
		t.Fatal("the answer came")
	}
	if words := s.reopen(); !strings.Contains(words, "did not lift its fences") || !strings.Contains(words, "failed over") {
		t.Errorf("it says %q", words)
	}
	if s.state(t) != meta.SwitchOrdered || !s.isOrdered() || len(src.asked) > 0 || s.svc.IsRollbackDue(s.presentRecord()) {
		t.Errorf("the switchover is %q, and the source was asked to %v", s.state(t), src.asked)
	}
	s.end()
	if s.svc.IsRollbackDue(s.presentRecord()) {
		t.Error("what was ordered is to be taken back")
	}
}

func (s *sides) presentRecord() *meta.MirrorRecord {
	e, _ := s.svc.env.Node.Image().Mirror(s.name)
	return e.Record
}

// TestASwitchoverThatWasGivenUpOrdersNothing: another node was quicker; and what this one
// gives up by itself it takes back, with the attempt's number.
func TestASwitchoverThatWasGivenUpOrdersNothing(t *testing.T) {
	src, _, s := newAttempt(t)
	src.answers[askReopen] = []any{[]fenced{{TopicPartition: s.list[0].tp, Opened: true}}}
	if words := s.reopen(); words != "the source accepts writes as before, and mirroring continues" {
		t.Errorf("it says %q", words)
	}
	if s.state(t) != meta.SwitchOver || s.isOrdered() || !slices.Equal(src.asked, []string{askReopen}) {
		t.Errorf("the switchover is %q, and the source was asked to %v", s.state(t), src.asked)
	}
	if _, err := s.close(t.Context()); !errors.Is(err, status.ErrState) || slices.Contains(src.asked, askFence) {
		t.Errorf("a fence after the rollback: %v; the source was asked to %v", err, src.asked)
	}
	if err := s.order(t.Context()); !errors.Is(err, status.ErrState) || !strings.Contains(err.Error(), "canceled this switchover") {
		t.Errorf("an order of what was given up: %v", err)
	}
	second := &sides{svc: s.svc, link: s.link, name: "m", start: "s", timeout: s.timeout, tidemark: true}
	if err := second.begin(t.Context()); err != nil || second.attempt.Number != 2 {
		t.Fatalf("attempt %+v, %v", second.attempt, err)
	}
	if words := s.reopen(); !strings.Contains(words, "another switchover of the mirror has since started") || s.state(t) != meta.SwitchWorking {
		t.Errorf("the first one says %q, and the second is %q", words, s.state(t))
	}
}

func TestAFenceWithoutAnAttemptIsLeftToTheOperator(t *testing.T) {
	src, _, s := newAttempt(t)
	src.answers[askTakeBack] = []any{[]fenced{{TopicPartition: types.TopicPartition{Topic: "t"}, Fault: "FENCE_UNNAMED: no attempt"}}}
	s.end() // nobody works at it any more
	s.svc.FinishRollback(t.Context(), s.link)
	if s.state(t) != meta.SwitchOver || !slices.Equal(src.asked, []string{askTakeBack}) {
		t.Errorf("the switchover is %q, and the source was asked to %v", s.state(t), src.asked)
	}
	list := s.svc.env.Journal.List()
	if len(list) != 1 || list[0].Kind != eventlog.SourceLeftClosed || !strings.Contains(list[0].Message, "tidemark mirror reopen") {
		t.Errorf("it reports %+v", list)
	}
}

// TestGivenUpByAnother breaks I-265.
func TestGivenUpByAnother(t *testing.T) {
	given := func(state string) *meta.MirrorRecord {
		return &meta.MirrorRecord{Name: "m", Switch: &meta.Switchover{Attempt: meta.Attempt{Number: 1}, State: state, Broker: 1, BrokerEpoch: 5}}
	}
	checkGivenUp(given(meta.SwitchReturning), core.Holder{Broker: 1, Epoch: 5})
	asserttest.Breaks(t, "I-265", func() { checkGivenUp(given(meta.SwitchReturning), core.Holder{Broker: 1, Epoch: 6}) })
	for _, state := range []string{meta.SwitchWorking, meta.SwitchOrdered, meta.SwitchOver} {
		asserttest.Breaks(t, "I-265", func() { checkGivenUp(given(state), core.Holder{Broker: 1, Epoch: 5}) })
	}
}

// What a switchover has closed is found where another mirror of the same source has taken the
// partition over meanwhile; what was promoted stays closed.
func TestWhatASwitchoverMayHaveLeftClosed(t *testing.T) {
	f := func(rec *meta.PartitionRecord, want bool) {
		t.Helper()
		if got := mayBeClosed(rec, "mine", "source"); got != want {
			t.Errorf("%v, want %v", got, want)
		}
	}
	of := func(mirror, source string) *meta.PartitionRecord {
		return &meta.PartitionRecord{Mirror: &meta.MirrorState{Name: mirror, SourceClusterID: source}}
	}
	f(of("mine", ""), true)
	f(of("other", "source"), true)
	f(of("other", "elsewhere"), false)
	f(nil, false)
	promoted := of("mine", "source")
	promoted.Writable = true
	f(promoted, false)
	if mayBeClosed(of("other", ""), "mine", "") {
		t.Error("of two mirrors that know no source yet one is taken for the other")
	}
}
