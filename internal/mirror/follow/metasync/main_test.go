package metasync

import (
	"testing"

	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

func newTestSyncer(t *testing.T, o host.Options, name string, src host.Source) *Syncer {
	link := mirrortest.NewLink(t, mirrortest.NewEnv(t, o), name, src)
	return New(link, copier.NewSet(link, copier.NewPromotions(nil, nil), copier.NoHooks()))
}
