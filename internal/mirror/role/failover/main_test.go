package failover

import (
	"context"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/drain"
	"tidemark/internal/mirror/role/route"
	"tidemark/internal/mirror/txn/adopter"
	"tidemark/internal/mirror/txn/exactlyonce"
	"tidemark/internal/mirror/txn/opentxns"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

// newTestFailover returns a service for a node that runs mirror m.
func newTestFailover(t *testing.T, o host.Options) *Service {
	env := mirrortest.NewEnv(t, o)
	link, peers := mirrortest.NewLink(t, env, "m", nil), peer.NewRouter(env)
	promotions := copier.NewPromotions(func(string) *copier.Set { return nil }, func(meta.PartitionID) {})
	copiers, groups := copier.NewSet(link, promotions, copier.NoHooks()), groupsync.New(link, peers)
	copiers.Close() // only promotions touch the partitions
	follower := adopter.NewFollower(link, nil, nil)
	follower.Start()
	producers := adopter.New(adopter.Deps{Node: env.Node, Peers: peers, Follower: func(string) *adopter.Follower { return follower }})
	openTxns := opentxns.New(opentxns.Deps{Node: env.Node, Peers: peers, Producers: producers, LedHere: env.LedHere, Emit: env.Emit, Logger: env.Logger})
	history := exactlyonce.New(link, copiers, groups, exactlyonce.Source{})
	promoter := (&Service{openTxns: openTxns}).NewPromoter(link, copiers, promotions, groups, history)
	return New(Deps{
		Env: env, Peers: peers, OpenTransactions: openTxns, Routes: route.New(route.Deps{Node: env.Node}),
		Promoter: func(string) *Promoter { return promoter }, Deleted: noneDeleted{},
		Drains: drain.New(drain.Deps{Peers: peers, Mirror: func(string) *drain.Mirror { return nil }}),
	})
}

// noneDeleted is a source that has deleted no topic.
type noneDeleted struct{ Deleted }

func (noneDeleted) LeaveOut(context.Context, string) {}
