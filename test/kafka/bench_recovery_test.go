//go:build bench && kafka

package kafka_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
)

const (
	thisBuild    = "current"
	lastRelease  = "release"
	diskBaseline = "baseline"
)

// TestRecovery measures role changes and restarts until a client has written to every partition.
// docs/internals/benchmarks.md describes the method.
func TestRecovery(t *testing.T) {
	binaries := map[string]string{thisBuild: os.Getenv("TIDEMARK_BIN"), lastRelease: os.Getenv("TIDEMARK_OLD_BIN")}
	for _, c := range []struct {
		name  string
		sizes []int
		run   func(*recoveryRun)
	}{
		{"Sides", []int{1000, 2000, 10000}, (*recoveryRun).sides},
		{"Busy", []int{5000, 50000}, (*recoveryRun).busy},
		{"Failback", []int{5000}, func(r *recoveryRun) { r.failback(r.failover()) }},
		{"Cluster", []int{1000, 10000}, (*recoveryRun).cluster},
		{"Shutdown", []int{10000}, func(r *recoveryRun) { r.shutdown() }},
	} {
		if n := option(t, "PARTITIONS", 0); n > 0 {
			c.sizes = []int{n}
		}
		for _, n := range c.sizes {
			t.Run(fmt.Sprintf("%s-%d", c.name, n), func(t *testing.T) {
				results := newTable(t)
				defer printRecovery(results)
				for run := range runsOf(t, thisBuild, 1) {
					var baseline time.Duration
					if c.name != "Busy" { // it is compared only with the release
						baseline = replaceFiles(t, n)
					}
					for _, build := range []string{thisBuild, lastRelease} {
						if run >= runsOf(t, build, 1) {
							continue
						}
						t.Run(build, func(t *testing.T) {
							if binaries[build] == "" {
								t.Skip("no binary: use make bench B=recovery")
							}
							t.Setenv("TIDEMARK_BIN", binaries[build])
							c.run(&recoveryRun{t: t, build: build, partitions: n, baseline: baseline, results: results})
						})
					}
				}
			})
		}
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

// replaceFiles times n serial durable replacements of a small file.
func replaceFiles(t *testing.T, n int) time.Duration {
	dir, err := os.Open(t.TempDir())
	must.NoError(t, err)
	defer dir.Close()
	name, begin := filepath.Join(dir.Name(), "checkpoint"), time.Now()
	for i := range n {
		f, err := os.Create(name + ".tmp")
		must.NoError(t, err)
		_, err = fmt.Fprintf(f, "0\n1\n%d 0\n", i)
		must.NoError(t, err, f.Sync(), f.Close(), os.Rename(f.Name(), name), dir.Sync())
	}
	return time.Since(begin)
}

// recoveryRun is one case with one binary.
type recoveryRun struct {
	t          *testing.T
	build      string
	partitions int
	topics     []string
	baseline   time.Duration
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

// measure times an operation, and a new client's write to every partition of s after it.
func (r *recoveryRun) measure(name string, s *system, operation func()) {
	begin := time.Now()
	operation()
	returned := time.Since(begin)
	s.writeEach(r.topics, r.partitions)
	written := time.Since(begin)
	r.t.Logf("%s: returned after %.3f s, written after %.3f s", name, returned.Seconds(), written.Seconds())
	r.results.add(r.build, name, written.Seconds())
	r.results.add(diskBaseline, name, r.baseline.Seconds())
}

// measureWithCPU is measure for operations during which no broker restarts.
func (r *recoveryRun) measureWithCPU(name string, primary, standby *system, operation func()) {
	before := primary.cpu() + standby.cpu()
	r.measure(name, primary, operation)
	r.results.add(r.build, name+", broker CPU", primary.cpu()+standby.cpu()-before)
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

// failover returns the old and the new primary.
func (r *recoveryRun) failover() (a, b *system) {
	a, b = r.start(1), r.start(1)
	r.topics = a.many(r.partitions, 0)
	b.operate("mirror", "create", "m", "--source", a.bootstrap[0])
	b.waitMirroring("m", r.partitions)
	r.awaitWriteBack(a.folders[0], b.folders[0])
	r.measureWithCPU("failover", b, a, func() { b.operate("mirror", "failover", "m", "--yes") })
	r.measure("write alone", a, func() {}) // every partition diverges by this record
	return a, b
}

func (r *recoveryRun) failback(a, b *system) {
	a.operate("mirror", "create", "m", "--source", b.bootstrap[0])
	r.measureWithCPU("failback", b, a, func() {
		a.operate("mirror", "failback", "m", "--yes")
		a.waitMirroring("m", r.partitions)
	})
}

func (r *recoveryRun) sides() {
	a, b := r.failover()
	r.failback(a, b)
	a.waitMirroring("m", r.partitions)
	r.measureWithCPU("switchover --reverse", a, b, func() { a.operate("mirror", "switchover", "m", "--reverse", "--yes") })
	b.waitMirroring("m-back", r.partitions)
	b.nodes[0].kill()
	node := a.nodes[0]
	node.kill()
	r.measure("start after kill", a, node.start)
	r.measure("clean restart", a, func() { node.stop(); node.start() })
}

// shutdown stops the leader of every partition, and returns it with its cluster.
func (r *recoveryRun) shutdown() (*system, systemNode) {
	const leader = 2 // node 1 is the controller
	s := r.start(3)
	r.topics = s.many(r.partitions, leader)
	s.preferred(r.topics, r.partitions)
	r.awaitWriteBack(s.folders...)
	r.measure("controlled shutdown", s, s.nodes[leader-1].stop)
	return s, s.nodes[leader-1]
}

func (r *recoveryRun) cluster() {
	s, node := r.shutdown()
	r.measure("rejoin", s, func() { node.start(); s.waitAllWhole(r.topics, r.partitions) })
	r.measure("preferred election", s, func() { s.preferred(r.topics, r.partitions) })
}

func printRecovery(results *table) {
	var out strings.Builder
	fmt.Fprintf(&out, "\nSeconds (load average %s)\n| Operation | This build | Release | Baseline | To release | To baseline |\n|---|---|---|---|---|---|\n", loadAverage())
	for _, name := range results.names {
		runs := results.runs[name]
		ratio := func(to string) string {
			if len(runs[thisBuild]) == 0 || len(runs[to]) == 0 {
				return "-"
			}
			return fmt.Sprintf("%.2f", median(runs[thisBuild])/median(runs[to]))
		}
		baseline := "-"
		if len(runs[diskBaseline]) > 0 {
			baseline = fmt.Sprintf("%.3g", median(runs[diskBaseline]))
		}
		fmt.Fprintf(&out, "| %s | %s | %s | %s | %s | %s |\n", name, short(runs[thisBuild]), short(runs[lastRelease]), baseline, ratio(lastRelease), ratio(diskBaseline))
	}
	results.tb.Log(out.String())
}
