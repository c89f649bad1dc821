package keptcopies

import (
	"context"
	"errors"
	"testing"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/testkit/mirrortest"
)

const day = types.Millis(24 * 60 * 60 * 1000)

// standby is a node and its mirror, with the kept copy of one topic.
type standby struct {
	*mirrortest.Node
	record     meta.MirrorRecord
	state      *meta.MirrorState
	listing    source.Metadata
	listingErr error
	// loss is what the next listing discovers.
	loss    *meta.SourceLoss
	deletes int
}

func (s *standby) Now() types.Millis            { return 31 * day }
func (s *standby) SourceLoss() *meta.SourceLoss { return s.record.SourceLoss }
func (s *standby) Emit(status.Event)            {}

func (s *standby) CommitAll(_ context.Context, plans func(*meta.Image) ([]meta.Plan, error)) error {
	list, err := plans(s.Image())
	s.deletes += len(list)
	return err
}

func (s *standby) list(context.Context) (*source.Metadata, error) {
	s.record.SourceLoss = s.loss
	return &s.listing, s.listingErr
}

func returnAfter(failover, cutover types.Millis) *meta.Return {
	return &meta.Return{
		ID: "r", Phase: meta.ReturnDone, OpenedAt: cutover, Topics: []meta.ReturnTopic{{Name: "t", PromotedAt: failover}},
	}
}

func TestOnlyOldConfirmedCopiesExpire(t *testing.T) {
	for name, change := range map[string]func(*standby){
		"expired":               func(*standby) {},
		"too young":             func(s *standby) { s.state.KeptSince++ },
		"undated":               func(s *standby) { s.state.KeptSince = 0 },
		"recreated":             func(s *standby) { s.state.Reason = string(core.TopicIDMismatch) },
		"of another mirror":     func(s *standby) { s.state.Name = "other" },
		"listed again":          func(s *standby) { s.listing.Topics = []source.Topic{{Name: "old"}} },
		"the source is away":    func(s *standby) { s.listingErr = errors.New("refused") },
		"the source lost state": func(s *standby) { s.loss = &meta.SourceLoss{} },
		"settings are held":     func(s *standby) { s.record.HeldRemovals = []string{host.SyncConfigs} },
		"failed over":           func(s *standby) { s.record.Want = meta.WantStopped },
		"just returned":         func(s *standby) { s.record.Return = returnAfter(20*day, 30*day) },
		"returned long ago":     func(s *standby) { s.record.Return = returnAfter(20*day, 22*day) },
		"paused":                func(s *standby) { s.record.Want = meta.WantPaused },
	} {
		s := &standby{Node: mirrortest.NewNode(t, 1), state: core.NewMirrored("m", "s"),
			record: meta.MirrorRecord{Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}}}
		s.state.State, s.state.Reason, s.state.KeptSince = meta.MirrorFailed, string(core.SourceTopicGone), day
		change(s)
		keys, id := s.Image().Keys(), types.TopicID{9, 9}
		live, _ := s.Image().Partition(mirrortest.TopicID, 0)
		kept := live.Clone()
		kept.Mirror = s.state
		s.Put(t, keys.Mirror("m"), s.record.Encode())
		s.Put(t, keys.Controller(), meta.ControllerRecord{Broker: 1, BrokerEpoch: s.Me().Epoch}.Encode())
		s.Put(t, keys.Topic(id), meta.TopicRecord{ID: id, Name: "old", Partitions: 1}.Encode())
		s.Put(t, keys.Name("old"), meta.NameRecord{ID: id}.Encode())
		s.Put(t, keys.Partition(id, 0), kept.Encode())

		e := &Expiry{Name: "m", Node: s, Mirror: s, ListTopics: s.list, Retention: func() types.Millis { return 30 * day }}
		err := e.dropExpired(t.Context())
		if want := map[string]int{"expired": 1, "returned long ago": 1}[name]; s.deletes != want {
			t.Errorf("%s: %d topics are deleted (%v)", name, s.deletes, err)
		}
	}
}

func TestAcceptedRemovalsGetTheWholeRetention(t *testing.T) {
	for heldAt, want := range map[types.Millis]bool{0: true, 24 * day: true, 25 * day: false} {
		s := &standby{Node: mirrortest.NewNode(t, 1), record: meta.MirrorRecord{
			Name: "m", Want: meta.WantRunning, StartID: "s", Bootstrap: []string{"h:1"}, HoldEndedAt: heldAt,
		}}
		s.Put(t, s.Image().Keys().Mirror("m"), s.record.Encode())
		e := &Expiry{Name: "m", Node: s, Mirror: s, Retention: func() types.Millis { return 7 * day }}
		if got := e.mayExpire(s.Image()); got != want {
			t.Errorf("after a hold until day %d: %t", heldAt/day, got)
		}
	}
}
