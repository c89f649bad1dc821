//go:build bench && kafka

package kafka_test

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/testkit/await"
	"tidemark/test/fixture/must"
	"tidemark/test/fixture/process"
	"tidemark/test/fixture/relay"
)

// partitionsPerGroup gives 50,000 partitions 2,000 groups.
const partitionsPerGroup = 25

// TestRecoveryTakeover times a consistent failover from a dead source until every exactly-once application has
// committed at the standby. docs/internals/benchmarks.md describes the method.
func TestRecoveryTakeover(t *testing.T) {
	binaries := map[string]string{thisBuild: binary(t), lastRelease: os.Getenv("TIDEMARK_OLD_BIN")}
	partitions := option(t, "PARTITIONS", 50000)
	t.Run(fmt.Sprint("Takeover-", partitions), func(t *testing.T) {
		results := newTable(t)
		defer printRecovery(results)
		source := newTakeoverSource(t, partitions, cmp.Or(os.Getenv("TIDEMARK_PERF_STATE"), t.TempDir()))
		for _, build := range []string{thisBuild, lastRelease} {
			t.Run(build, func(t *testing.T) {
				k := takeover{source: source, bin: binaries[build], dir: filepath.Join(source.state, build)}
				if _, err := os.Stat(k.snapshot()); err != nil {
					k.prepare(t)
				}
				measure := func(name string, run func(*testing.T) takeoverCost) {
					for range runsOf(t, build, 3) {
						t.Run(name, func(t *testing.T) {
							cost := run(t)
							results.add(build, name, cost.wall.Seconds())
							results.add(build, name+", the standby's CPU", cost.cpuSeconds)
						})
					}
				}
				measure("both killed", func(t *testing.T) takeoverCost { return k.bothKilled(t, loadIntoCache) })
				measure("cold page cache", func(t *testing.T) takeoverCost { return k.bothKilled(t, evictFromCache) })
				measure("source dead", k.sourceDead)
			})
		}
	})
}

// takeoverSource is a source that dies many times. Its connections are closed and its process is
// stopped, which to the standby is a crash, and which saves a start of all its partitions.
type takeoverSource struct {
	node       *process.Node
	front      *relay.Relay
	state      string
	partitions int // the quiet ones
	counters   counters
}

func newTakeoverSource(t *testing.T, partitions int, state string) *takeoverSource {
	s := &takeoverSource{state: state, partitions: partitions, counters: counters(partitions / busyShare / counterPartitions)}
	addressFile := filepath.Join(state, "source-address") // the standbys have stored it
	address, _ := os.ReadFile(addressFile)
	s.front = relay.StartAt(t, cmp.Or(string(address), "127.0.0.2:0"))
	must.NoError(t, os.MkdirAll(state, 0o700), os.WriteFile(addressFile, []byte(s.front.Addr()), 0o600))
	s.node = takeoverNode(t, binary(t), filepath.Join(state, "source"), "--advertise", s.front.Addr())
	s.node.Set("broker.session.timeout.ms=3600000")
	return s
}

func takeoverNode(t *testing.T, bin, dir string, args ...string) *process.Node {
	n := process.NewNode(t, bin)
	n.Dir = dir
	return n.SetCommand("serve", args...).Set("group.initial.rebalance.delay.ms=0")
}

func (s *takeoverSource) die() {
	s.front.Point("")
	s.node.Signal(syscall.SIGSTOP)
}

func (s *takeoverSource) revive(t *testing.T) {
	_, err := os.Stat(s.node.Dir)
	s.node.Signal(syscall.SIGCONT)
	s.node.StartReady()
	s.front.Point(s.node.Addr)
	if err != nil {
		s.fill(t)
	}
}

func (s *takeoverSource) fill(t *testing.T) {
	sys := &system{tb: t, bootstrap: []string{s.front.Addr()}, nodes: make([]systemNode, 1)}
	sys.connect()
	topics := sys.many(s.partitions)
	for group := range s.partitions/partitionsPerGroup - int(s.counters) {
		var offsets kadm.Offsets
		for i := group * partitionsPerGroup; i < (group+1)*partitionsPerGroup; i++ {
			offsets.AddOffset(topics[i/topicPartitions], int32(i%topicPartitions), 1, -1)
		}
		must.NoError(t, sys.adm.CommitAllOffsets(t.Context(), fmt.Sprint("idle-", group), offsets))
	}
	s.counters.create(t, s.front.Addr())
}

// takeover is the standby of one binary. Each run restores its data directory from the same snapshot.
type takeover struct {
	source   *takeoverSource
	bin, dir string
}

// takeoverCost is what a run has taken until the last application's first commit.
type takeoverCost struct {
	wall       time.Duration
	cpuSeconds float64
}

func (k takeover) snapshot() string { return k.dir + "-killed" }

// prepare makes the first copy, kills both clusters under load, and takes the snapshot.
func (k takeover) prepare(t *testing.T) {
	k.source.revive(t)
	n := takeoverNode(t, k.bin, k.dir)
	n.StartReady()
	n.Run("mirror", "create", "m", "--source", k.source.front.Addr())
	stop := k.load(t, n, option(t, "SECONDS", 90)) // until the first copy has been synced
	k.awaitSummaries(t)
	n.Kill()
	k.source.die()
	stop()
	must.NoError(t, process.CopyChanges(k.snapshot(), k.dir))
}

// awaitSummaries waits until the standby has summarized its quiet logs, as it has within two minutes of their last write.
func (k takeover) awaitSummaries(t *testing.T) {
	if k.bin != binary(t) {
		return
	}
	await.Within(t, process.Timeout, "the quiet logs are summarized", func() bool {
		content, _ := os.ReadFile(filepath.Join(k.dir, log.SummaryFile)) // it may not exist yet
		return bytes.Count(content, []byte("\n")) > k.source.partitions
	})
}

// load waits until all partitions are mirroring, and then until each application has made some commits at the source.
func (k takeover) load(t *testing.T, n *process.Node, commits int) (stop func()) {
	sys := &system{tb: t, http: []string{n.HTTP}}
	sys.waitMirroring("m", k.source.partitions+int(k.source.counters)*counterPartitions)
	(&recoveryRun{t: t}).awaitWriteBack(k.dir)
	return k.source.counters.run(t, k.source.front.Addr(), commits)
}

func (k takeover) restored(t *testing.T, prepareCache func(*testing.T, string)) *process.Node {
	must.NoError(t, process.CopyChanges(k.dir, k.snapshot()))
	syscall.Sync()
	prepareCache(t, k.dir)
	return takeoverNode(t, k.bin, k.dir)
}

// loadIntoCache reads the files of a data directory, so that every run finds them in the page cache.
func loadIntoCache(t *testing.T, dir string) {
	eachFileIn(t, dir, func(name string) error {
		_, err := vfs.ReadFile(vfs.OS(), name, 1<<32)
		return err
	})
}

// evictFromCache drops the content of a data directory's files from the page cache. Inodes and directories stay cached.
func evictFromCache(t *testing.T, dir string) { eachFileIn(t, dir, evictFile) }

func eachFileIn(t *testing.T, dir string, visit func(name string) error) {
	entries, err := os.ReadDir(dir)
	err = errors.Join(err, vfs.Each(vfs.OS(), len(entries), func(i int) error {
		return filepath.WalkDir(filepath.Join(dir, entries[i].Name()), func(name string, e os.DirEntry, err error) error {
			if err == nil && !e.IsDir() {
				err = visit(name)
			}
			return err
		})
	}))
	must.NoError(t, err)
}

func (k takeover) sourceDead(t *testing.T) takeoverCost {
	k.source.revive(t)
	n := k.restored(t, loadIntoCache)
	n.StartReady()
	stop := k.load(t, n, 15)
	k.source.die()
	stop()
	n.Command("mirror", "status", "m") // the operator's first look
	before := process.CPUSeconds(t, n.PID())
	cost := k.failOver(t, n, time.Now())
	cost.cpuSeconds -= before
	return cost
}

func (k takeover) bothKilled(t *testing.T, prepareCache func(*testing.T, string)) takeoverCost {
	n, began := k.restored(t, prepareCache), time.Now()
	n.MustStart()
	must.NoError(t, n.AwaitLog(`msg="HTTP API `)) // it is up, or accepts failovers
	return k.failOver(t, n, began)
}

// failOver starts the applications when the command says that they can work, or else when it ends.
func (k takeover) failOver(t *testing.T, n *process.Node, began time.Time) takeoverCost {
	step := func(name string) takeoverCost {
		took := takeoverCost{time.Since(began), process.CPUSeconds(t, n.PID())}
		t.Logf("%s after %.2f s; the standby has used %.2f CPU seconds", name, took.wall.Seconds(), took.cpuSeconds)
		return took
	}
	step("the command starts")
	command := process.NewNode(t, k.bin)
	command.Args = []string{"mirror", "failover", "m", "--consistent", "--yes", "--api", "http://" + n.HTTP}
	command.MustStart()
	if err := command.AwaitLog("Applications can work now"); command.ExitCode() != 0 {
		t.Fatalf("the failover has failed: %v", err)
	}
	step("the applications start")
	stop := k.source.counters.run(t, n.Addr, 1)
	took := step("all have committed")
	k.source.counters.requireExact(t, n.Addr)
	stop()
	return took
}
