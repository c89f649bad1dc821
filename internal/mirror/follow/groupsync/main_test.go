package groupsync

import (
	"testing"

	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

func newTestGroups(t *testing.T, o host.Options) *Syncer {
	env := mirrortest.NewEnv(t, o)
	g := New(mirrortest.NewLink(t, env, "m", nil), peer.NewRouter(env))
	Register(env, g.peers, func(string) *Syncer { return g })
	return g
}
