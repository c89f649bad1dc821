package failback

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

// newTestFailback returns a service for a node that runs mirror m.
func newTestFailback(t *testing.T, o host.Options) *Service {
	env, sets := mirrortest.NewEnv(t, o), map[string]*copier.Set{}
	copiers := func(name string) *copier.Set { return sets[name] }
	promotions := copier.NewPromotions(copiers, func(meta.PartitionID) {})
	sets["m"] = copier.NewSet(mirrortest.NewLink(t, env, "m", nil), promotions, copier.NoHooks())
	return New(Deps{Env: env, Peers: peer.NewRouter(env), Promotions: promotions, Copiers: copiers})
}
