package mirror

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/await"
	"tidemark/internal/testkit/mirrortest"
)

func TestMain(m *testing.M) { await.NoLeaks(m) }

// newTestMirrors returns mirrors that do not follow the image.
func newTestMirrors(t *testing.T, o host.Options) *Mirrors { return assemble(mirrortest.NewEnv(t, o)) }

// addRun adds a mirror without starting its goroutines.
func addRun(t *testing.T, m *Mirrors, name, want string) *run {
	r := newRun(m, &meta.MirrorRecord{Name: name, Want: want, StartID: "s", Bootstrap: []string{"h:1"}})
	m.runs[name] = r
	t.Cleanup(r.close)
	return r
}
