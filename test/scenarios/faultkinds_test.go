//go:build kafka

package scenarios

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"

	"tidemark/internal/storage/vfs/switchboard"
	"tidemark/internal/testkit/tier"
	"tidemark/test/fixture/process"
)

var faults = []fault{
	{name: "a node is down", prepare: withNodeToLose, begin: does((*run).killVictim, "a node is killed")},
	{
		name: "a partition is denied", prepare: withBystander, begin: does((*run).denyBystander, "the mirror may not read the bystander"),
		reportedIn: []string{"data"}, cure: (*run).allowBystander, atSource: true, local: true,
	},
	{
		name:       "a partition is offline",
		prepare:    func(g *generator) { withBystander(g); withNodeToLose(g) },
		begin:      does((*run).loseBystander, "the bystander's only replica is killed"),
		reportedIn: []string{"data", "replication"}, cure: func(r *run) { r.victim().StartReady() },
	},
	{
		name: "a partition lags",
		prepare: func(g *generator) {
			withBystander(g)
			g.more = append(g.more, "mirror.rpo.ms=3000")
		},
		begin:      does(func(r *run) { lagKinds[1].limit(r, laggingRate) }, "the mirror is throttled"),
		sustain:    func(r *run) { r.writeBystander(100_000) },
		reportedIn: []string{"data"}, cure: func(r *run) { lagKinds[1].limit(r, 0) }, atSource: true,
	},
	{name: "a byte is bad", prepare: (*generator).chooseDamage, begin: (*generator).damageFile},
	{
		name: "the disk is 60% full", prepare: func(g *generator) { g.smallDisk = true },
		begin: does((*run).fillDisk, "another program fills the disk"),
	},
	{
		name:    "a clock is ahead",
		prepare: func(g *generator) { g.threeNodes, g.wrongClock = true, true }, begin: (*generator).advanceClock,
		reportedIn: []string{"quorum"}, cure: func(r *run) { r.board.Set(switchboard.ClockShiftMs, 0) },
	},
	{name: "the metadata is rolled back", prepare: func(*generator) {}, begin: (*generator).rollBackMetadata},
	{
		name: "the balancer leads nowhere", prepare: withBalancer,
		begin:      does((*run).misconfigureBalancer, "the other side has wrong ports"),
		reportedIn: []string{"routing"}, cure: func(r *run) { r.balancer.Reconfigure(r.routes()) },
	},
	{
		name: "the hook fails", prepare: withBalancer,
		begin:      does(func(r *run) { r.must(os.Chmod(r.balancer.Hook(), 0o644)) }, "the hook is no longer executable"),
		reportedIn: []string{"routing"}, cure: func(r *run) { r.must(os.Chmod(r.balancer.Hook(), 0o755)) },
	},
	{
		name: "the bucket fails", prepare: func(g *generator) { g.archives = true },
		begin:      does(func(r *run) { r.must(os.Rename(r.node.archiveDir, r.node.archiveDir+".away")) }, "the bucket disappears"),
		reportedIn: []string{"archive"}, cure: func(r *run) { r.must(os.Rename(r.node.archiveDir+".away", r.node.archiveDir)) },
	},
}

func does(do func(*run), text string) func(*generator) {
	return func(g *generator) { g.add(do, "%s", text) }
}

func withNodeToLose(g *generator) {
	g.threeNodes, g.losesNode = true, true
}

func withBystander(g *generator) { g.hasBystander = true }

func withBalancer(g *generator) { g.routed = true }

// victim is a node other than the one that takes the commands, unless there is only that.
func (r *run) victim() *process.Node {
	if len(r.peers) == 0 {
		return r.node.Node
	}
	return r.peers[0]
}

// killVictim returns once clients are no longer sent to the node.
func (r *run) killVictim() {
	r.victim().Kill()
	r.poll("the node's registration expires", func() error {
		brokers, err := r.tidemark.client.Brokers(r.ctx)
		return errors.Join(err, errorUnless(len(brokers) == len(r.peers), "the brokers are %v", brokers))
	})
}

// bystander is a mirrored topic that no application of the scenario uses, and that the twin does not have.
const bystander = "b1"

func (r *run) createBystander() {
	_, err := r.source.client.Admin().CreateTopic(r.ctx, 1, 1, nil, r.name(bystander))
	r.must(err)
	r.awaitLeaders(r.source, r.name(bystander), 1)
	r.writeBystander(10)
}

func (r *run) writeBystander(size int) {
	value := make([]byte, size)
	for i := range value {
		value[i] = byte(r.random.Uint32())
	}
	client, err := kgo.NewClient(clientOptions(r.target.addr, admin)...) // a return may have recreated the topic
	r.must(err)
	defer client.Close()
	r.must(client.ProduceSync(r.ctx, &kgo.Record{Topic: r.name(bystander), Value: value}).FirstErr())
}

func (r *run) bystanderDenial() *kadm.ACLBuilder {
	return kadm.NewACLs().Deny("User:" + r.name(mirrorUser)).DenyHosts("*").Topics(r.name(bystander)).
		Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
}

func (r *run) denyBystander() {
	r.createACLs(r.source, r.bystanderDenial())
	r.writeBystander(10)
}

func (r *run) allowBystander() {
	_, err := r.source.client.Admin().DeleteACLs(r.ctx, r.bystanderDenial())
	r.must(err)
	r.awaitACLs(r.source, r.bystanderDenial(), 0)
}

func (r *run) loseBystander() {
	topic, only := r.name(bystander), []int32{r.idOf(r.victim())}
	results, err := r.tidemark.client.Admin().AlterPartitionAssignments(r.ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: only}})
	r.must(err, results.Error())
	r.await("the reassignment ends", func() error {
		replicas, err := r.tidemark.client.Replicas(r.ctx, topic, 0)
		return errors.Join(err, errorUnless(slices.Equal(replicas, only), "the replicas are %v", replicas))
	})
	r.killVictim()
}

const smallDiskBytes = 512 << 20

// giveSmallDisk starts a node in a mount namespace of its own, with a file system that lasts as long as the process.
func (r *run) giveSmallDisk(n *process.Node) {
	r.must(os.MkdirAll(n.Dir, 0o700))
	if out, err := exec.Command("unshare", "-Urm", "mount", "-t", "tmpfs", "none", n.Dir).CombinedOutput(); err != nil {
		tier.NotPermitted(r.t, "cannot mount a private tmpfs: %v: %s", err, out)
	}
	script := fmt.Sprintf(`mount -t tmpfs -o size=%d none "$0"; exec "$@"`, smallDiskBytes)
	n.Launch = func(cmd *exec.Cmd) (err error) {
		cmd.Args = append([]string{"unshare", "-Urm", "sh", "-ec", script, n.Dir}, cmd.Args...)
		cmd.Path, err = exec.LookPath("unshare")
		if err != nil {
			return err
		}
		return cmd.Start()
	}
}

func (r *run) fillDisk() {
	disk := fmt.Sprintf("/proc/%d/root%s", r.node.PID(), r.node.Dir)
	var usage unix.Statfs_t
	r.must(unix.Statfs(disk, &usage))
	used := int64(usage.Blocks-usage.Bfree) * usage.Bsize
	filler, err := os.Create(filepath.Join(disk, ".filler"))
	r.must(err)
	r.must(unix.Fallocate(int(filler.Fd()), 0, 0, smallDiskBytes*6/10-used), filler.Close())
}

// giveClock needs a binary that was built with the tag "faults".
func (r *run) giveClock(n *process.Node) {
	dir := r.t.TempDir()
	board, err := switchboard.Create(dir)
	r.must(err)
	r.t.Cleanup(func() { r.must(board.Close()) })
	r.board = board
	n.Env = append(n.Env, "TIDEMARK_SWITCHBOARD="+dir)
}

// advanceClock stays within the shortest retention on a primary, where Kafka would delete records too.
func (g *generator) advanceClock() {
	shift := oneOf(g, 2*time.Hour, 400*day)
	if g.operation == wayBack {
		shift = 2 * time.Hour
	}
	g.add(func(r *run) { r.board.Set(switchboard.ClockShiftMs, shift.Milliseconds()) }, "a node's clock gains %v", shift)
}

// rollBackMetadata puts an earlier copy of the embedded store in its place. A primary's later changes would be lost.
func (g *generator) rollBackMetadata() {
	var store, snapshot string
	g.add(func(r *run) {
		store, snapshot = filepath.Join(r.node.Dir, "metadata", "etcd"), r.t.TempDir()
		r.must(r.node.Stop(), process.CopyChanges(snapshot, store))
		r.node.StartReady()
	}, "the metadata store's disk gets a snapshot")
	if g.operation != wayBack {
		g.work(1, 3)
		g.add((*run).awaitCleanCheck, "mirror check passes")
	}
	g.add(func(r *run) {
		r.must(r.node.Stop(), os.RemoveAll(store), process.CopyChanges(store, snapshot))
		refusal := r.startOrRefuse(r.node.Node)
		if !strings.Contains(refusal, "cluster restore --in-place") {
			r.t.Fatalf("the node does not advise a restore: %q", refusal)
		}
		r.node.Run("cluster", "restore", "--in-place", "--data-dir", r.node.Dir, "--yes")
		r.node.StartReady()
	}, "the snapshot is restored, and the operator does as the node says")
}

// startOrRefuse returns the last words of a node that exits, or "" once it is ready.
func (r *run) startOrRefuse(n *process.Node) (refusal string) {
	n.MustStart()
	r.await("the node is ready or exits", func() error {
		if n.Running() {
			return n.Ready()
		}
		refusal = n.LogEnd(2000)
		return nil
	})
	return refusal
}
