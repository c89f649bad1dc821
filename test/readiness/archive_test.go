package readiness

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"tidemark/internal/core/standby/verdict"
	"tidemark/test/fixture/harness"
	"tidemark/test/fixture/must"
)

// startArchiving returns once the archive has a complete state.
func startArchiving(t *testing.T) (standby *harness.Broker, dir string) {
	dir = filepath.Join(t.TempDir(), "bucket")
	must.NoError(t, os.Mkdir(dir, 0o700))
	standby = harness.StartBroker(t, harness.WithSetting("archive.url", "file://"+dir),
		harness.WithSetting("archive.interval.ms", "1000"))
	mirrorInto(t, standby)
	harness.Eventually(t, "the archive item passes", func() bool {
		check, err := standby.Mirrors().Check(t.Context(), "m")
		must.NoError(t, err)
		return slices.ContainsFunc(check.Items, func(n verdict.Note) bool { return n.Area == verdict.Archive && n.Level == verdict.Pass })
	})
	return standby, dir
}

func TestUploadsThatKeepFailingFailTheCheck(t *testing.T) {
	t.Parallel()
	standby, dir := startArchiving(t)
	must.NoError(t, os.Rename(dir, dir+".away"))
	awaitFailures(t, standby, verdict.Archive, "the uploads of node 1 have failed")
	must.NoError(t, os.Rename(dir+".away", dir))
	awaitFailures(t, standby, verdict.Archive)
}
