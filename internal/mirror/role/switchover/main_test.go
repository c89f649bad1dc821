package switchover

import (
	"testing"

	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/role/route"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

func newTestSwitchover(t *testing.T, o host.Options) *Service {
	env := mirrortest.NewEnv(t, o)
	return New(Deps{Env: env, Peers: peer.NewRouter(env), Ended: func() {}, Routes: route.New(route.Deps{Node: env.Node})})
}
