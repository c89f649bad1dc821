//go:build bench && kafka

package kafka_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"tidemark/internal/base/clock"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/process"
)

const (
	thisBuild   = "current"
	lastRelease = "release"
)

// TestRecovery measures role changes under load, until the busy partitions work and until all are done.
// docs/internals/benchmarks.md describes the method.
func TestRecovery(t *testing.T) {
	binaries := map[string]string{thisBuild: os.Getenv("TIDEMARK_BIN"), lastRelease: os.Getenv("TIDEMARK_OLD_BIN")}
	sizes := []int{5000, 50000}
	if n := option(t, "PARTITIONS", 0); n > 0 {
		sizes = []int{n}
	}
	for _, n := range sizes {
		t.Run(fmt.Sprint("Busy-", n), func(t *testing.T) {
			results := newTable(t)
			defer printRecovery(results)
			for run := range runsOf(t, thisBuild, 1) {
				for _, build := range []string{thisBuild, lastRelease} {
					if run >= runsOf(t, build, 1) {
						continue
					}
					t.Run(build, func(t *testing.T) {
						if binaries[build] == "" {
							t.Skip("no binary: use make bench B=recovery")
						}
						t.Setenv("TIDEMARK_BIN", binaries[build])
						(&recoveryRun{t: t, build: build, partitions: n, results: results}).busy()
					})
				}
			}
		})
	}
}

// runsOf returns how often a build is measured. The release is slow, so it may get fewer runs.
func runsOf(t *testing.T, build string, standard int) int {
	runs := option(t, "RUNS", standard)
	if build == lastRelease {
		return option(t, "RELEASE_RUNS", runs)
	}
	return runs
}

// recoveryRun is one case with one binary.
type recoveryRun struct {
	t          *testing.T
	build      string
	partitions int
	topics     []string
	results    *table
}

// start starts a cluster whose files are deleted concurrently afterwards, which saves minutes.
func (r *recoveryRun) start(nodes int) *system {
	s := startTidemark(r.t, nodes, "auto.leader.rebalance.enable=false")
	r.t.Cleanup(func() {
		var paths []string
		for i, node := range s.nodes {
			node.kill()
			r.keepIfAsked(s.folders[i])
			for _, pattern := range []string{"many-*", "vault/many-*"} {
				found, _ := filepath.Glob(filepath.Join(s.folders[i], pattern))
				paths = append(paths, found...)
			}
		}
		// TempDir removes or reports whatever is left.
		_ = clock.Each(context.Background(), len(paths), 32, func(i int) { _ = os.RemoveAll(paths[i]) })
	})
	return s
}

// keepIfAsked moves a data directory below TIDEMARK_PERF_KEEP, which must be on the same file system.
func (r *recoveryRun) keepIfAsked(dir string) {
	keep := os.Getenv("TIDEMARK_PERF_KEEP")
	if keep == "" {
		return
	}
	parent, err := os.MkdirTemp(keep, r.build)
	if err == nil {
		err = os.Rename(dir, filepath.Join(parent, "data"))
	}
	if err != nil {
		r.t.Error(err)
	}
}

// awaitWriteBack keeps the background work of the setup out of the first measurement.
func (r *recoveryRun) awaitWriteBack(dirs ...string) {
	for _, dir := range dirs {
		await.NoError(r.t, process.Timeout, "the journal is written back", func() error {
			if _, err := os.Stat(filepath.Join(dir, "checkpoint-journal")); err == nil {
				return os.ErrExist
			}
			return nil
		})
	}
}

func printRecovery(results *table) {
	var out strings.Builder
	fmt.Fprintf(&out, "\nSeconds (load average %s)\n", loadAverage())
	out.WriteString("| Operation | This build | Release | Ratio |\n|---|---|---|---|\n")
	for _, name := range results.names {
		current, release := results.runs[name][thisBuild], results.runs[name][lastRelease]
		ratio := "-"
		if len(current) > 0 && len(release) > 0 {
			ratio = fmt.Sprintf("%.2f", median(current)/median(release))
		}
		fmt.Fprintf(&out, "| %s | %s | %s | %s |\n", name, short(current), short(release), ratio)
	}
	results.tb.Log(out.String())
}
