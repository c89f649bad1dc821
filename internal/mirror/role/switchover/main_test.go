package switchover

import (
	"testing"

	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/route"
	"tidemark/internal/mirror/txn/opentxns"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

func newTestSwitchover(t *testing.T, o host.Options) *Service {
	env := mirrortest.NewEnv(t, o)
	peers := peer.NewRouter(env)
	return New(Deps{Env: env, Peers: peers, Ended: func() {}, Routes: route.New(route.Deps{Node: env.Node}),
		OpenTransactions: opentxns.New(opentxns.Deps{Node: env.Node, Peers: peers})})
}
