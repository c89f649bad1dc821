package cluster

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// TxnRoute leads running transactional clients to the primary cluster, and sees what they are told.
type TxnRoute interface {
	// Primary returns nil before the first promotion.
	Primary() *TxnWorld
	// Responded is called for each response of a coordinator. run was the client's transaction when it sent req.
	Responded(m *Machine, x *TxnClient, run *TransactionRun, req kmsg.Request, resp kmsg.Response)
}

// RouteTxns lets clients move between the worlds, none of which may have started one.
func RouteTxns(worlds []*TxnWorld, route TxnRoute) {
	for _, w := range worlds {
		w.route, w.p = route, worlds[0].p
	}
}

// follow moves the client to the primary, sooner or later.
func (x *TxnClient) follow() {
	if x.World.route == nil {
		return
	}
	if to := x.World.route.Primary(); to != nil && to != x.World && to.Begun && x.dice().Chance(0.7) {
		x.World.k.Note(x.Who(), "moves to %s", to.Cluster.ID)
		x.World, x.coordinator, x.leaders = to, 0, map[int32]types.BrokerID{}
	}
}

// mayMove reports whether follow can still lead the client to another cluster.
func (x *TxnClient) mayMove() bool {
	return x.World.route != nil && (x.World.route.Primary() != nil || !x.World.Cluster.healed)
}

// losesResponse sometimes has the client miss a response, and retry much later.
func (x *TxnClient) losesResponse() bool {
	if x.World.route == nil || x.World.Cluster.healed || !x.dice().Chance(0.3) {
		return false
	}
	x.Sleep(x.dice().Between(time.Second, 8*time.Second))
	return true
}

// Sleep suspends the client before its next step.
func (x *TxnClient) Sleep(d time.Duration) { x.sleeps = d }

// IsAbortable reports whether a coordinator's code tells a client to abort and repeat its transaction.
func IsAbortable(code wire.ErrCode) bool {
	return code == wire.ErrUnknownProducerID || code == wire.ErrTransactionAbortable
}

// precommit is the time in which a two-phase producer stores its checkpoint.
func (x *TxnClient) precommit() {
	if x.ID.TwoPhase && !x.World.Cluster.healed {
		x.Sleep(x.sleeps + x.dice().Between(500*time.Millisecond, 6*time.Second))
		x.pause(0, time.Millisecond)
	}
}

func (c *Cluster) noteEvent(kind string) {
	if c.LastEvents == nil {
		c.LastEvents = map[string]time.Duration{}
	}
	c.LastEvents[kind] = c.Kernel.Now
}
