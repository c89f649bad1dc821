package copier

import (
	"testing"

	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

func newTestSet(t *testing.T, n host.Node, src host.Source) *Set {
	link := mirrortest.NewLink(t, mirrortest.NewEnv(t, host.Options{Node: n}), "m", src)
	return NewSet(link, NewPromotions(nil, nil), NoHooks())
}
