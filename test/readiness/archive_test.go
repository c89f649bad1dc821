package readiness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/report/briefing"
	"tidemark/internal/mirror/status"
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

func TestLostObjectsFailTheCheckUntilTheyAreUploadedAgain(t *testing.T) {
	t.Parallel()
	standby, dir := startArchiving(t)
	packs := func() []string {
		names, err := filepath.Glob(filepath.Join(dir, "*", catalog.PackDir, "*.pack"))
		must.NoError(t, err)
		return names
	}
	harness.Eventually(t, "the check fails", func() bool {
		for _, name := range packs() { // again each time, in case the node has repaired the loss before the check
			must.NoError(t, os.Remove(name))
		}
		check, err := standby.Mirrors().Check(t.Context(), "m")
		must.NoError(t, err)
		return slices.ContainsFunc(check.Failures(), func(n verdict.Note) bool { return n.ID == "archive-objects" })
	})
	awaitFailures(t, standby, verdict.Archive)
	if len(packs()) == 0 {
		t.Error("the check passes, but the archive has no records")
	}
}

func TestARebuildLeadsThroughTheMoveOfTheClients(t *testing.T) {
	t.Parallel()
	lost, dir := startArchiving(t)
	hook, err := exec.LookPath("true")
	must.NoError(t, err)
	rebuilt := harness.StartBroker(t, harness.WithSetting("archive.url", "file://"+dir), harness.WithSetting("mirror.route.hook", hook))
	m := rebuilt.Mirrors()
	harness.Eventually(t, "the topic is archived", func() bool {
		preview, err := m.Rebuild(t.Context(), status.RebuildRequest{DryRun: true})
		return err == nil && len(preview.Topics) == 1
	})
	lost.Stop(t)
	var result status.Rebuild
	for !result.Done {
		result, err = m.Rebuild(t.Context(), status.RebuildRequest{})
		must.NoError(t, err)
	}
	var steps []string
	for _, n := range briefing.Rebuild(result) {
		if n.Severity.IsStep() {
			steps = append(steps, fmt.Sprint(n.Action, n.Commands))
		}
	}
	order := regexp.MustCompile(`user import.*\[tidemark mirror route m\].*Restart the clients.*--restore-retention`)
	if !order.MatchString(strings.Join(steps, " ")) {
		t.Errorf("the steps are %q", steps)
	}
	expectCommand := func(want string) {
		t.Helper()
		st, err := m.StatusEverywhere(t.Context(), "m")
		must.NoError(t, err)
		if st.Situation.Command != want {
			t.Errorf("the status says %+v, want %s", st.Situation, want)
		}
	}
	expectCommand("tidemark mirror route m")
	_, err = m.Route(t.Context(), "m", status.RouteRequest{})
	must.NoError(t, err)
	expectCommand("tidemark archive rebuild --restore-retention")
	clients, err := m.Arrivals().Report(t.Context(), "m", time.Hour)
	if err != nil || strings.Contains(fmt.Sprint(clients.Message), "No topic has failed over") {
		t.Errorf("%v: %q", err, clients.Message)
	}
}
