package rollout

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"tidemark/internal/broker/health/stall"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore/member"
	"tidemark/internal/testkit/mirrortest"
)

// fakeNode is node 1 of three, with one partition. Each broker's epoch is 10 plus its id.
type fakeNode struct {
	serving error
	epoch   types.BrokerEpoch
	base    *meta.Image
	record  meta.PartitionRecord
	up      []types.BrokerID
	votes   member.Votes
}

func newNode(t *testing.T) *fakeNode {
	store := mirrortest.NewNode(t, 1)
	for id := types.BrokerID(1); id <= 3; id++ {
		store.Put(t, store.Image().Keys().Node(id), meta.NodeRecord{ID: id}.Encode())
	}
	n := &fakeNode{epoch: 11, base: store.Image(), up: []types.BrokerID{1, 2, 3}}
	n.record = meta.PartitionRecord{Replicas: n.up, MinISR: 2, Leader: 2, LeaderBrokerEpoch: 12, ISR: isr(1, 2, 3)}
	return n
}

func isr(ids ...types.BrokerID) (members []meta.ISRMember) {
	for _, id := range ids {
		members = append(members, meta.ISRMember{ID: id, BrokerEpoch: types.BrokerEpoch(10 + id)})
	}
	return members
}

func (n *fakeNode) Serving() error                         { return n.serving }
func (n *fakeNode) Votes() member.Votes                    { return n.votes }
func (n *fakeNode) NodeID() types.BrokerID                 { return 1 }
func (n *fakeNode) BrokerEpoch() (types.BrokerEpoch, bool) { return n.epoch, true }

func (n *fakeNode) Image() *meta.Image {
	var brokers []*meta.Broker
	for _, id := range n.up {
		brokers = append(brokers, &meta.Broker{ID: id, CreateRevision: meta.Revision(10 + id), Record: &meta.BrokerRecord{ID: id}})
	}
	stored := slices.Collect(n.base.Partitions())[0]
	return n.base.With(&meta.Partition{ID: stored.ID, Record: &n.record}, brokers...)
}

func expect(t *testing.T, step string, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("%s: got %v, want %q", step, err, want)
	}
}

func TestRejoined(t *testing.T) {
	n, p := newNode(t), new(Probe)
	n.record.ISR, n.record.Leader = isr(2, 3), types.NoBroker
	expect(t, "no leader", p.Rejoined(n), "")
	n.record.Leader = 2
	expect(t, "behind the elected leader", p.Rejoined(n), "not rejoined")
	n.record.Adding = []types.BrokerID{1}
	expect(t, "added by a reassignment", new(Probe).Rejoined(n), "")
	n.record.ISR, n.record.Adding = isr(1, 2, 3), nil
	expect(t, "in sync", p.Rejoined(n), "")
	n.record.ISR = isr(2, 3)
	expect(t, "lagging later", p.Rejoined(n), "")
	n.serving = errors.New("shutting down")
	expect(t, "not serving", p.Rejoined(n), "shutting down")
	n.serving, n.epoch, n.record.ISR = nil, 20, isr(1, 2, 3)
	expect(t, "in the ISR under an earlier registration", p.Rejoined(n), "not rejoined")
}

func TestALeaderWithoutAQuorumStaysInItsService(t *testing.T) {
	n, p := newNode(t), new(Probe)
	expect(t, "with a quorum", p.Rejoined(n), "")
	n.serving = errors.Join(stall.ErrLeaseLapsed, stall.ErrNotReplaced)
	expect(t, "its followers still fetch", p.Rejoined(n), "")
	n.serving = errors.Join(stall.ErrLeaseLapsed, stall.ErrStillLeads)
	expect(t, "it may have been replaced", p.Rejoined(n), "expired")
	n.serving = errors.Join(stall.State{DiskHangs: true}.Err(), stall.ErrStillLeads)
	expect(t, "its own disk hangs", p.Rejoined(n), "stalled")
}

func TestCanStop(t *testing.T) {
	n := newNode(t)
	expect(t, "all in sync", CanStop(n), "")
	n.record.ISR = isr(1, 2)
	expect(t, "another replica lags", CanStop(n), "min.insync.replicas")
	n.record.ISR = isr(2, 3)
	expect(t, "this replica lags", CanStop(n), "")
	n.record.ISR, n.record.Replicas = isr(1, 2), []types.BrokerID{1, 2}
	expect(t, "no replica to wait for", CanStop(n), "")
	n.up = []types.BrokerID{1, 2}
	expect(t, "another node is down", CanStop(n), "quorum")
	n.serving = errors.New("shutting down")
	expect(t, "not serving", CanStop(n), "")
}

func TestANodeThatIsNotReadyCanStillBeNeeded(t *testing.T) {
	n := newNode(t)
	noQuorum := func(context.Context) ([]member.Info, error) { return nil, context.DeadlineExceeded }
	once, cancel := context.WithCancel(t.Context())
	cancel()
	n.serving = stall.ErrLeaseLapsed
	expect(t, "a follower without a vote or a lease", AwaitCanStop(once, n, noQuorum, ""), "leave an ISR")
	n.serving, n.votes.Voters = stall.ErrStillLeads, 3
	expect(t, "a stalled voter that still leads", AwaitCanStop(once, n, noQuorum, ""), "may need this node")
	n.serving = stall.State{DiskHangs: true}.Err()
	expect(t, "a stalled voter that has been replaced", AwaitCanStop(once, n, noQuorum, ""), "")
}

// Three registered nodes can be two voters and a learner, and then neither voter may stop.
func TestALearnerIsNotPartOfTheQuorum(t *testing.T) {
	n, p := newNode(t), new(Probe)
	n.votes = member.Votes{Voters: 2, Learners: 1, Learning: true}
	expect(t, "the learner's probe", p.Rejoined(n), "not a voter")
	expect(t, "the learner stops", CanStop(n), "")
	n.votes.Learning = false
	expect(t, "a voter's probe", p.Rejoined(n), "")
	expect(t, "one of two voters stops", CanStop(n), "become a voter")
	n.votes.Voters = 3
	expect(t, "one of three voters stops", CanStop(n), "")
}
