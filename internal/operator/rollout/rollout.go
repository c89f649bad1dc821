// Package rollout decides when an orchestrator may restart or evict the next node without
// stopping acks=all writes. It reads the metadata only when it is asked.
package rollout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"tidemark/internal/broker/health/stall"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore/member"
)

// Node is the broker that is probed.
type Node interface {
	// Serving returns nil if the node is registered and makes progress, even with a full disk.
	// An error does not mean that it serves nothing; see isIdle.
	Serving() error
	NodeID() types.BrokerID
	BrokerEpoch() (types.BrokerEpoch, bool)
	Image() *meta.Image
	Votes() member.Votes
}

// Probe holds what a node's probes remember. The zero value is ready to use.
//
// Its errors are shown without authentication, so they have counts but no names.
type Probe struct {
	// rejoinedIn is the registration in which the node was last found in all its ISRs.
	rejoinedIn atomic.Int64
}

// Rejoined returns nil once a serving node has been in the ISR of all its partitions since it
// registered, and is not a learner in the metadata quorum. Later lag does not count: it could
// take every node out of a Service at once. Nor does the loss of the quorum, for a node that still leads.
func (p *Probe) Rejoined(n Node) error {
	if err := n.Serving(); !stall.TakesClients(err) {
		return err
	}
	epoch, registered := n.BrokerEpoch()
	if !registered {
		return errors.New("the node is not registered")
	}
	if p.rejoinedIn.Load() == int64(epoch) {
		return nil
	}
	if n.Votes().Learning {
		return errors.New("the node is not a voter in the metadata quorum yet")
	}
	image, me := n.Image(), meta.ISRMember{ID: n.NodeID(), BrokerEpoch: epoch}
	behind, leaderless := 0, 0
	for partition := range image.Partitions() {
		switch r := partition.Record; {
		case r == nil || !slices.Contains(r.Target(), me.ID) || slices.Contains(r.Adding, me.ID):
		case control.NeedsLeader(image, r):
			leaderless++ // it may wait for an operator, who needs a ready node
		case !slices.Contains(r.ISR, me):
			behind++
		}
	}
	if behind > 0 {
		return fmt.Errorf("replicas that have not rejoined their ISR since the node registered: %d", behind)
	}
	if leaderless == 0 {
		p.rejoinedIn.Store(int64(epoch))
	}
	return nil
}

// votersMax is the size of the largest embedded metadata quorum.
const votersMax = 5

// isIdle reports whether the node serves nothing that could be missed.
func isIdle(n Node) bool {
	err := n.Serving()
	return err != nil && !errors.Is(err, stall.ErrStillLeads) && !errors.Is(err, stall.ErrLeaseLapsed)
}

// CanStop returns an error if stopping the node now would stop writes, and waiting for other
// nodes would avoid that.
func CanStop(n Node) error {
	if isIdle(n) {
		return nil
	}
	image, needed := n.Image(), 0
	for partition := range image.Partitions() {
		if r := partition.Record; r != nil && r.InISR(n.NodeID()) && len(r.ISR) == r.MinISRNow() && len(r.ISR) < len(r.Replicas) {
			needed++
		}
	}
	if needed > 0 {
		return fmt.Errorf("partitions that would fall below min.insync.replicas without this node: %d", needed)
	}
	nodes, down := 0, 0
	for node := range image.Nodes() {
		if _, up := image.BrokerEpoch(node.ID); !up {
			down++
		}
		nodes++
	}
	if down > 0 && down >= (min(nodes, votersMax)-1)/2 {
		return fmt.Errorf("the metadata quorum may need this node: %d of %d nodes are down", down, nodes)
	}
	if v := n.Votes(); v.Learners > 0 && !v.Learning && v.Voters > 1 && down >= (v.Voters-1)/2 {
		return errors.New("the metadata quorum may need this node until another node has become a voter")
	}
	if nodes > 1 && errors.Is(n.Serving(), stall.ErrLeaseLapsed) {
		return errors.New("the node reaches no metadata quorum, without which it can neither hand over nor leave an ISR")
	}
	return nil
}

// Members asks the members of the metadata quorum for their state.
type Members func(context.Context) ([]member.Info, error)

// membersTimeout lets each member's two probes time out.
const membersTimeout = 5 * time.Second

// quorumCanSpare notices a voter that has failed while its node is still registered.
func quorumCanSpare(ctx context.Context, n Node, members Members) error {
	if v := n.Votes(); v.Voters < 3 || v.Learning || isIdle(n) {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), membersTimeout)
	defer cancel()
	all, err := members(ctx)
	if err != nil {
		return errors.New("the metadata quorum may need this node: it does not respond")
	}
	voters := slices.DeleteFunc(all, func(m member.Info) bool { return m.Learner })
	total := len(voters)
	failed := len(slices.DeleteFunc(voters, func(m member.Info) bool { return m.Healthy }))
	if failed > 0 && failed >= (total-1)/2 {
		return fmt.Errorf("the metadata quorum may need this node: %d of %d voters have stalled or do not respond", failed, total)
	}
	return nil
}

// AwaitCanStop waits until the partitions and the quorum can spare the node, or ctx ends. It also returns nil
// once maintenanceFile exists, because the nodes that it waits for will not start then.
func AwaitCanStop(ctx context.Context, n Node, members Members, maintenanceFile string) error {
	poll := time.NewTicker(250 * time.Millisecond)
	defer poll.Stop()
	for {
		err := CanStop(n)
		if err == nil {
			err = quorumCanSpare(ctx, n, members)
		}
		_, absent := os.Stat(maintenanceFile)
		if err == nil || absent == nil {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return err
		}
	}
}
