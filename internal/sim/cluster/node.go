package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/broker/partition"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/server"
	"tidemark/internal/sim/kernel"
	"tidemark/internal/sim/workload"
	"tidemark/internal/storage/vfs"
)

// Machine is one machine of the cluster: a disk, clocks, and one process of the
// broker after another. All of the broker is production code (server.Virtual).
type Machine struct {
	Cluster *Cluster
	Kernel  *kernel.Kernel
	ID      types.BrokerID
	Name    string
	Mem     *vfs.Mem // replaced by what a power loss leaves
	Wall    kernel.WallClock
	rate    float64 // of the monotonic clock

	stalled stalledDisk

	// reachedBy is when each broker's last request arrived.
	reachedBy map[types.BrokerID]time.Duration

	// The rest is the present process's.

	Life    int
	Process *kernel.Process
	Disk    *kernel.Disk
	link    *StoreLink
	Node    *server.Virtual
	closing bool
	waiting bool // an operator will restart it
	work    sync.WaitGroup
	image   *meta.Image // at the last look
	Parts   []*Held
	leaving []*Held // not this broker's any more, with a log that is still open
	// lateKept are removals that a mutation still holds back.
	lateKept int
	// followedTo is how far the folder had followed the metadata before the start.
	followedTo      meta.Revision
	followedRestore string // the restore in whose history followedTo counts
	// provenTo is the latest revision of the present history whose loss the node must detect (R35).
	provenTo meta.Revision
	provenIn int // the Life in which it last served
	// forgotten is set if the metadata that the process read first had no record of the node.
	forgotten bool
	// knew are the last leader epochs that its folders knew before the start.
	knew map[string]types.LeaderEpoch
	// bootedOn is the revision of the metadata that the process read before it registered:
	// what others write beside its start may lift it up to what its folder has followed.
	bootedOn meta.Revision
	// since is the first registration or office in it that was taken after it went back, 0 if none was.
	since meta.Revision
	// pastGone: the store held nothing any more of what the folder had followed.
	pastGone bool
	// checkpointed is the metadata that the log dir had checkpointed before the store was rolled back.
	checkpointed metadataState
	// joinedBack: a process has read metadata that was put back, and its folder knew nothing newer.
	// What the folder says since is of that metadata.
	joinedBack, toldBack bool
	// kept is what the logs held when the last process ended, where nobody has looked since.
	kept map[meta.PartitionID]*remembered
	owed map[meta.PartitionID][]workload.Batch // cut, and not yet kept: a mutation
}

// Held is a partition that the process holds.
// Held finds a partition that the process holds, nil if it doesn't.
type Held struct {
	ID   meta.PartitionID
	Part *partition.Partition
	*shadowLog
}

func newMachine(c *Cluster, id types.BrokerID) *Machine {
	d := c.Kernel.Dice(c.Prefix + fmt.Sprintf("machine %d", id))
	m := &Machine{Cluster: c, Kernel: c.Kernel, ID: id, Name: c.Prefix + fmt.Sprintf("broker %d", id), Mem: vfs.NewMem(), kept: map[meta.PartitionID]*remembered{}, owed: map[meta.PartitionID][]workload.Batch{}, rate: 1 + (d.Float64()-0.5)*2*c.Options.Drift}
	m.Wall = kernel.NewWallClock(c.Kernel, (d.Float64()-0.5)*1e-4)
	m.Mem.SetClock(func() time.Time { return time.UnixMilli(int64(m.Wall.Now())) })
	return m
}

func (m *Machine) note(format string, args ...any) { m.Kernel.Note(m.Name, format, args...) }

// Address implements workload.Broker.
func (m *Machine) Address() string { return m.Name }

// Up reports whether there is a process.
func (m *Machine) Up() bool { return m.Process != nil && !m.Process.Dead }

// Serves reports whether the broker answers requests.
func (m *Machine) Serves() bool { return m.Up() && m.Node.IsServing() && !m.closing }

// Task runs something of the process that may block.
func (m *Machine) Task(f func()) {
	if m.Up() {
		m.Process.Go(&m.work, f)
	}
}

// boot starts a process on the disk as it is.
func (m *Machine) boot() {
	if m.Up() || m.Cluster.stopped {
		return
	}
	m.Life++
	m.lateKept = 0
	m.noteFollowed()
	m.noteHistories()
	m.closing, m.waiting, m.image, m.Parts, m.leaving = false, false, nil, nil, nil
	p := kernel.NewProcess(m.Kernel, m.Name, m.rate)
	m.Process, m.Disk = p, kernel.NewDisk(m.Mem)
	disk := m.Disk
	disk.Crashed = m.diskCrashed
	disk.Failed = func(op kernel.DiskOp, name string) {
		m.Kernel.Note("disk", "%s: %s of %s fails", m.Name, kernel.DiskOpNames[op], name)
	}
	p.Ended, p.Gone, p.Looked = func() bool { return disk.Dead && !p.Dead }, m.gone, m.look
	m.link = newStoreLink(m)
	m.Node = server.NewVirtual(m.config(), server.VirtualOptions{
		Logger: slog.New(&storyHandler{m: m}), FS: disk, Store: m.link, Clock: p, Wall: m.Wall.Now, Metrics: kernel.SharedMetrics,
		Turns: m.turns(p), Random: m.random("ids"), IDs: m.random("node ids"), SessionIdle: sessionIdle,
		Peers: &peerLinks{m: m}, Frames: m.framesOf(), Rules: m.Cluster.mutation.rulesOf(m), Mirrors: m.Cluster.mirrorsOf(m),
		OpenFirst: m.Cluster.Options.OpenFirst, DiskProbe: m.diskProbe(),
	})
	m.note("starts, life %d", m.Life)
	life := m.Life
	m.Task(func() {
		if err := m.Node.Start(); err != nil && m.Life == life {
			m.note("can't start: %v", err)
			m.RestartLater("it can't start")
		}
	})
	p.Settle()
}

// random gives randomness of the seed: a stream of this name for each machine.
func (m *Machine) random(name string) func(b []byte) {
	return func(b []byte) {
		d := m.Kernel.Dice(name + " " + m.Name)
		for i := range b {
			b[i] = byte(d.IntN(256))
		}
	}
}

// turns says when a shard runs what was sent to it.
func (m *Machine) turns(p *kernel.Process) func(func()) {
	name := "shards " + m.Name
	return func(f func()) {
		most := 200 * time.Microsecond
		if m.Kernel.Buggified("slow shard") {
			m.Kernel.Probe("broker: slow shard")
			most = 300 * time.Millisecond
		}
		p.Later(m.Kernel.Dice(name).Between(0, most), "shard", f)
	}
}

func (m *Machine) config() *config.Broker {
	c, o := config.Default(), m.Cluster.Options
	c.NodeID, c.ClusterID, c.LogDirs, c.NumShards = m.ID, m.Cluster.ID, []string{kernel.LogDir}, 2
	c.MetadataTTLMs, c.ReplicaLagTimeMaxMs = types.Millis(o.Lease/time.Millisecond), types.Millis(o.LagMax/time.Millisecond)
	c.LogFlushAcks, c.LogFlushCheckpointMs, c.LogRetentionCheckIntervalMs = o.FlushAcks, 3000, 20_000
	c.LogFlushBackgroundMs = 19_000
	if o.RetentionBytes > 0 {
		c.LogRetentionCheckIntervalMs = 4000
	}
	c.LogCleanerEnable, c.LogCleanerBackoffMs, c.LogSegmentDeleteDelayMs = o.Compacted || o.Members > 0 || o.NewMembers > 0 || o.Txns > 0, 5000, 2000
	c.Group.MinSessionTimeoutMs, c.Group.InitialRebalanceDelayMs = 1, 200
	c.Group.ConsumerSessionTimeoutMs, c.Group.ConsumerHeartbeatIntervalMs = types.Millis(consumerSession/time.Millisecond), types.Millis(consumerBeat/time.Millisecond)
	c.Offsets.TopicPartitions = offsetsPartitions
	c.Transactions.TopicPartitions, c.Transactions.SweepIntervalMs = TxnPartitions, 1000
	if o.SessionSlots > 0 {
		c.FetchSessionCacheSlots = o.SessionSlots
	}
	if o.VaultBytes > 0 {
		c.Vault.MaxBytes = o.VaultBytes
	}
	c.Replica.FetchMaxBytes, c.Replica.FetchResponseMaxBytes = int32(o.FetchBytes), int32(o.FetchBytes)
	c.AutoLeaderRebalance, c.LeaderImbalanceCheckSeconds = o.Rebalance, 20
	c.NumRecoveryThreadsPerDir = 64
	if m.Cluster.Host != nil {
		m.Cluster.Host.Configure(c)
	}
	return c
}

// TopicConfigs are the settings of the topic.
func (o *Options) TopicConfigs() map[string]string {
	s := map[string]string{
		"min.insync.replicas": fmt.Sprint(o.MinISR), "segment.bytes": fmt.Sprint(o.SegmentBytes), "index.interval.bytes": "300",
		"flush.ms": fmt.Sprint(o.FlushEvery.Milliseconds()), "unclean.leader.election.enable": fmt.Sprint(o.Unclean), "retention.ms": "-1",
		"message.timestamp.after.max.ms": "9223372036854775807",
	}
	if o.RetentionBytes > 0 {
		s["retention.bytes"] = fmt.Sprint(o.RetentionBytes)
	}
	if o.Compacted {
		s["cleanup.policy"], s["min.cleanable.dirty.ratio"], s["segment.ms"] = "compact", "0.1", "10000"
		if o.DeleteRetention > 0 {
			s["delete.retention.ms"] = fmt.Sprint(o.DeleteRetention.Milliseconds())
		}
	}
	return s
}

// diskCrashed decides what the process leaves behind: it runs in the middle of an operation.
func (m *Machine) diskCrashed(op kernel.DiskOp, name string) {
	m.Kernel.Probe("disk: crash before a " + kernel.DiskOpNames[op])
	m.Kernel.Note("disk", "%s: crash before the %s of %s", m.Name, kernel.DiskOpNames[op], name)
	m.lose()
}

// lose makes the disk what the crash leaves of it.
func (m *Machine) lose() {
	d := m.Kernel.Dice("crash")
	if !d.Chance(m.Cluster.Options.PowerLoss) || m.Cluster.stopped || m.Cluster.restores.wentBack {
		m.Kernel.Probe("disk: process killed")
		m.Cluster.Observer().Lost(m, false)
		return
	}
	m.losePower(d.Uint64(), m.Cluster.Options.KeepBlock, m.Cluster.Options.KeepEntry)
}

func (m *Machine) losePower(seed uint64, keepBlock, keepEntry float64) {
	m.Kernel.Probe("disk: power lost")
	m.Cluster.Observer().Lost(m, true)
	m.Mem = m.Mem.CrashClone(vfs.CrashConfig{Seed: seed, KeepBlock: keepBlock, KeepEntry: keepEntry})
}

// crash ends the process at once.
func (m *Machine) crash() {
	if !m.Up() {
		return
	}
	m.lose()
	m.Disk.Dead = true
	m.gone()
}

// gone is the end of a process that crashed; another one starts later.
func (m *Machine) gone() {
	m.end()
	wait := m.Kernel.Dice("restart").Between(50*time.Millisecond, m.Cluster.Options.RestartMost)
	if !m.Cluster.manual {
		m.Kernel.After(wait, "restart", m.boot)
	}
}

func (m *Machine) end() {
	m.Disk.Dead = true
	m.Process.Kill()
	m.Disk.Unlock()
}

// RestartLater is the operator who restarts a node that can't go on.
func (m *Machine) RestartLater(why string) {
	if m.waiting {
		return
	}
	m.waiting = true
	life := m.Life
	m.Kernel.After(m.Kernel.Dice("restart").Between(time.Second, 8*time.Second), "operator restarts", func() {
		if m.Life == life && m.Up() {
			m.note("is restarted by the operator: %s", why)
			m.crash()
		}
	})
}

// ShutDown ends the process cleanly.
func (m *Machine) ShutDown(back time.Duration) bool {
	if !m.Serves() || !m.Node.IsReady() {
		return false
	}
	m.closing = true
	life := m.Life
	m.Task(func() {
		err := m.Node.Close()
		m.Kernel.After(0, "stopped", func() {
			if m.Life != life || !m.Up() {
				return
			}
			m.note("stopped (%v)", err)
			m.Cluster.Observer().Lost(m, false)
			m.end()
			m.Kernel.After(back, "restart", m.boot)
		})
	})
	return true
}

// Heal ends the machine's faults.
func (m *Machine) Heal() {
	m.Mem.SetCapacity(0)
	if m.Disk != nil {
		m.Disk.CrashIn, m.Disk.FailIn = -1, -1
	}
}

// look is called after everything that the process does.
func (m *Machine) look() {
	if m.Process.Dead {
		return
	}
	image := m.Node.Image()
	if image != m.image {
		m.image = image
		m.listParts()
	}
	for _, h := range m.Parts {
		m.Cluster.Observer().Look(m, h)
	}
	m.lookLeaving()
	m.Cluster.Check.started(m)
	m.checkStall()
	if !m.Node.IsReady() || m.waiting {
		return
	}
	if err := m.Node.Broker().Health(); err != nil {
		m.Kernel.Probe("broker: log dir offline")
		m.RestartLater(err.Error())
	}
}

// lookLeaving looks at partitions that aren't this broker's any more until their logs
// are closed: a write that was queued before its shard heard of that is still a leader's.
func (m *Machine) lookLeaving() {
	m.leaving = slices.DeleteFunc(m.leaving, func(h *Held) bool {
		if _, open := h.Part.View(); !open {
			return true
		}
		m.Cluster.Observer().Look(m, h)
		return false
	})
}

func (m *Machine) listParts() {
	old := m.Parts
	m.Parts = nil
	for part := range m.Node.Broker().Partitions() {
		id := meta.PartitionID{Topic: part.TopicID(), Number: part.Name().Partition}
		h := &Held{ID: id, Part: part, shadowLog: &shadowLog{serving: -1}}
		for _, o := range old {
			if o.Part == part {
				h = o
			}
		}
		m.Parts = append(m.Parts, h)
	}
	for _, o := range old {
		if !slices.Contains(m.Parts, o) {
			m.leaving = append(m.leaving, o)
		}
	}
}

func (m *Machine) Held(id meta.PartitionID) *Held {
	for _, h := range m.Parts {
		if h.ID == id {
			return h
		}
	}
	return nil
}

// storyHandler puts what a broker logs into the story, and counts each kind of line
// as a probe: that its branch was reached. It changes no trace.
type storyHandler struct {
	m     *Machine
	attrs string
}

// Enabled implements slog.Handler.
func (h *storyHandler) Enabled(_ context.Context, l slog.Level) bool {
	return l >= slog.LevelInfo
}

// Handle implements slog.Handler.
func (h *storyHandler) Handle(_ context.Context, r slog.Record) error {
	what := r.Message
	r.Attrs(func(a slog.Attr) bool {
		if a.Key != "kind" { // of an event: its words come with names and figures
			return true
		}
		what = "event " + a.Value.String()
		h.m.Cluster.noteEvent(a.Value.String())
		return false
	})
	h.m.Kernel.Probe("broker says: " + what)
	if h.m.Kernel.Story == nil {
		return nil
	}
	var b strings.Builder
	b.WriteString(r.Message)
	r.Attrs(func(a slog.Attr) bool {
		fmt.Fprintf(&b, " %s=%v", a.Key, a.Value)
		return true
	})
	h.m.Kernel.Story.Add(h.m.Kernel.Now, h.m.Name, b.String()+h.attrs)
	return nil
}

// WithAttrs implements slog.Handler.
func (h *storyHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	out := *h
	for _, a := range attrs {
		out.attrs += fmt.Sprintf(" %s=%v", a.Key, a.Value)
	}
	return &out
}

// WithGroup implements slog.Handler.
func (h *storyHandler) WithGroup(string) slog.Handler { return h }
