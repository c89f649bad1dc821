package convert

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/server"
	"tidemark/internal/storage/log/dirfiles"
)

const (
	// pauseWait bounds the wait for appends and followers, during which clients cannot write.
	pauseWait = 30 * time.Second
	pausePoll = 5 * time.Millisecond
)

// Node carries out the steps in one node's process. Its methods may be called from any goroutine.
type Node struct {
	cfg    *config.Broker
	dirs   directories
	logger *slog.Logger
	paused context.Context
	pause  context.CancelFunc
	ended  context.Context
	end    context.CancelFunc
	// restarts is set before end is called.
	restarts atomic.Bool

	mu     sync.Mutex // is held during a step, and guards the following
	phase  Phase
	broker *server.Broker // nil if the process started with a mark
	job    *job
	mark   *mark
	lock   io.Closer // of the first log directory, while no broker holds it
}

// Open looks at the log directories before a broker opens them. It fails if they belong to Kafka now.
// Unless IsPaused, the caller starts the broker and calls Attach.
func Open(cfg *config.Broker, logger *slog.Logger) (n *Node, err error) {
	n = &Node{cfg: cfg, logger: logger, phase: Starting}
	n.ended, n.end = context.WithCancel(context.Background())
	n.paused, n.pause = context.WithCancel(context.Background())
	if n.dirs, err = directoriesOf(cfg, ""); err != nil {
		return nil, err
	}
	if n.mark, err = n.dirs.readMark(); err != nil {
		return nil, err
	}
	if n.mark == nil {
		return n, n.removeLeftovers()
	}
	if n.mark.Phase == Converted {
		if err := n.dirs.checkUnchanged(n.mark); err != nil {
			return nil, fmt.Errorf("this node has been converted to Apache Kafka, and cannot start on its old data: %w; "+
				"disable Tidemark here, and start Kafka with %s", err, n.mark.Output.Properties)
		}
	}
	if err := n.takeLock(); err != nil {
		return nil, err
	}
	n.pause()
	n.enter(n.mark.Phase)
	return n, nil
}

// removeLeftovers deletes what a killed node was writing. Its links would make the broker copy every active segment.
func (n *Node) removeLeftovers() error {
	if !slices.ContainsFunc(n.dirs.staging, func(dir string) bool { exists, _ := n.dirs.exists(dir); return exists }) {
		return nil
	}
	if err := n.takeLock(); err != nil {
		return err
	}
	return errors.Join(n.dirs.remove(n.dirs.staging), n.Close())
}

func (n *Node) takeLock() (err error) {
	if n.lock, err = n.dirs.fs.Lock(filepath.Join(n.dirs.own[0], ".lock")); err != nil {
		return fmt.Errorf("log dir %s: %w", n.dirs.own[0], err)
	}
	return nil
}

// Attach gives the node its running broker.
func (n *Node) Attach(b *server.Broker) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.broker = b
	n.phase = Running
}

// Close waits for the present step, and releases the log directory. It does not close the broker.
func (n *Node) Close() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	lock := n.lock
	n.lock = nil
	if lock == nil {
		return nil
	}
	return lock.Close()
}

// IsPaused reports whether a conversion has taken the broker out of service.
func (n *Node) IsPaused() bool { return n.paused.Err() != nil }

// WhileServing returns a context that also ends when IsPaused becomes true.
func (n *Node) WhileServing(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(n.paused, cancel)
	return ctx, cancel
}

// Ended is closed when the process should exit or, if Restarts, start its broker again.
func (n *Node) Ended() <-chan struct{} { return n.ended.Done() }

// Restarts reports whether the conversion has been undone.
func (n *Node) Restarts() bool { return n.restarts.Load() }

// Status waits for the present step.
func (n *Node) Status() Status {
	n.mu.Lock()
	defer n.mu.Unlock()
	s := Status{NodeID: n.cfg.NodeID, Phase: n.phase, ID: n.attempt()}
	switch {
	case n.mark != nil:
		s.ClusterID, s.Members = n.mark.ClusterID, n.mark.Members
	case n.job != nil && n.IsPaused():
		s.ClusterID, s.Members = n.broker.ClusterID(), n.job.members
	case n.broker != nil:
		s.ClusterID, s.Members = n.broker.ClusterID(), membersOf(n.broker.Image())
	}
	return s
}

func (n *Node) attempt() string {
	switch {
	case n.mark != nil:
		return n.mark.ID
	case n.job != nil:
		return n.job.request.ID
	}
	return ""
}

func (n *Node) enter(phase Phase) {
	n.phase = phase
	n.logger.Warn("this node waits for a conversion to Apache Kafka, and serves no clients; "+
		"`tidemark kafka convert` completes it, and with --undo goes back", "phase", phase)
}

// step says where a step may begin, and whether it continues the attempt that the node is in.
type step struct {
	from      []Phase
	continues bool
	run       func(n *Node, ctx context.Context, r Request) (Report, error)
}

var steps = map[Step]step{
	StepCheck:       {[]Phase{Running}, false, (*Node).check},
	StepPause:       {[]Phase{Running}, false, (*Node).pauseWrites},
	StepStop:        {[]Phase{Paused}, true, (*Node).stop},
	StepPrepare:     {[]Phase{Stopped}, true, (*Node).prepare},
	StepCommit:      {[]Phase{Prepared, Converted}, true, (*Node).commit},
	StepExit:        {[]Phase{Converted}, true, (*Node).exit},
	StepInspect:     {[]Phase{Converted}, true, (*Node).inspect},
	StepRetract:     {[]Phase{Converted}, true, (*Node).retract},
	StepResume:      {[]Phase{Starting, Running, Paused, Stopped, Prepared}, false, (*Node).resume},
	StepListDrill:   {[]Phase{Running}, false, (*Node).listDrill},
	StepWriteDrill:  {[]Phase{Running}, true, (*Node).writeDrill},
	StepRemoveDrill: {[]Phase{Running}, false, (*Node).removeDrill},
}

// Do carries out one step.
func (n *Node) Do(ctx context.Context, name Step, r Request) (Report, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	s, known := steps[name]
	ofDrill := name == StepListDrill || name == StepWriteDrill || name == StepRemoveDrill
	switch {
	case !known:
		return Report{}, fmt.Errorf("%w: there is no step %q", ErrRejected, name)
	case name != StepCheck && ofDrill != (r.Drill != ""):
		return Report{}, fmt.Errorf("%w: a drill's steps need its name, and the others must not have one", ErrRejected)
	case !slices.Contains(s.from, n.phase):
		return Report{}, fmt.Errorf("%w: the node is %s", ErrRejected, n.phase)
	case s.continues && (r.ID == "" || r.ID != n.attempt()):
		return Report{}, fmt.Errorf("%w: the node is in another conversion", ErrRejected)
	}
	return s.run(n, ctx, r)
}

func (n *Node) check(_ context.Context, r Request) (Report, error) {
	j, err := newJob(n.broker, r)
	if err != nil {
		return Report{}, err
	}
	findings, err := j.check()
	return Report{Findings: findings, Output: j.output()}, err
}

func (n *Node) pauseWrites(ctx context.Context, r Request) (_ Report, err error) {
	if n.job, err = newJob(n.broker, r); err != nil {
		return Report{}, err
	}
	n.pause()
	n.enter(Paused)
	ctx, cancel := context.WithTimeout(ctx, pauseWait)
	defer cancel()
	if err := n.broker.Quiesce(ctx); err != nil {
		return Report{}, fmt.Errorf("wait for the last writes: %w", err)
	}
	for _, replica := range n.job.replicas {
		for view := replica.log.View(); n.job.leads(replica) && view.HighWatermark < view.LogEnd; view = replica.log.View() {
			if err := clock.Sleep(ctx, pausePoll); err != nil {
				return Report{}, fmt.Errorf("wait for the followers of %s: %w", replica.name, err)
			}
		}
	}
	return Report{}, nil
}

func (n *Node) stop(ctx context.Context, _ Request) (Report, error) {
	if err := n.job.refresh(); err != nil {
		return Report{}, err
	}
	if err := n.job.readStates(); err != nil {
		return Report{}, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), pauseWait)
	defer cancel()
	if err := errors.Join(n.broker.Close(ctx), n.takeLock()); err != nil {
		return Report{}, err
	}
	for _, dir := range n.dirs.own {
		if _, err := n.dirs.fs.Stat(filepath.Join(dir, dirfiles.CleanShutdownFile)); err != nil {
			return Report{}, fmt.Errorf("the stop was not clean: %w", err)
		}
	}
	inventory, err := n.job.inventory()
	if err == nil {
		n.enter(Stopped)
	}
	return Report{Inventory: inventory}, err
}

func (n *Node) prepare(ctx context.Context, r Request) (Report, error) {
	j := n.job
	ends, err := j.write(ctx, r.Plan)
	if err != nil {
		return Report{}, err
	}
	m := &mark{
		Version: markVersion, ID: r.ID, ClusterID: n.broker.ClusterID(), Members: j.members,
		Output: j.output(), Listens: j.network.Added[0].Addr(), Ends: ends,
	}
	if err := n.dirs.writeMark(m, Prepared); err != nil {
		return Report{}, err
	}
	n.mark = m
	n.enter(Prepared)
	return Report{}, nil
}

func (n *Node) commit(context.Context, Request) (Report, error) {
	err := n.dirs.commit(n.mark)
	n.phase = n.mark.Phase
	return Report{Output: n.mark.Output}, err
}

func (n *Node) exit(context.Context, Request) (Report, error) {
	n.logger.Info("this node has been converted to Apache Kafka", "config", n.mark.Output.Properties)
	n.end()
	return Report{}, nil
}

func (n *Node) inspect(context.Context, Request) (Report, error) {
	if err := n.dirs.inspect(n.mark); err != nil {
		return Report{}, err
	}
	return Report{Findings: &Findings{Notes: n.dirs.deletedAtKafka(n.mark)}}, nil
}

func (n *Node) retract(context.Context, Request) (Report, error) {
	err := n.dirs.retract(n.mark)
	n.phase = n.mark.Phase
	return Report{}, err
}

func (n *Node) resume(_ context.Context, r Request) (Report, error) {
	if n.phase == Starting || n.phase == Running {
		return Report{}, nil
	}
	if r.ID != n.attempt() {
		return Report{}, fmt.Errorf("%w: the node is in another conversion", ErrRejected)
	}
	if err := n.dirs.discard(); err != nil {
		return Report{}, err
	}
	n.logger.Info("the conversion to Apache Kafka is undone; starting again")
	n.phase = Starting
	n.restarts.Store(true)
	n.end()
	return Report{}, nil
}

func (n *Node) listDrill(_ context.Context, r Request) (_ Report, err error) {
	if n.job, err = newJob(n.broker, r); err != nil {
		return Report{}, err
	}
	inventory, err := n.job.drillInventory()
	return Report{Inventory: inventory}, err
}

// writeDrill replaces what an earlier conversion of the drill has left.
func (n *Node) writeDrill(ctx context.Context, r Request) (Report, error) {
	j := n.job
	n.job = nil
	if err := j.dirs.removeDrill(); err != nil {
		return Report{}, err
	}
	if _, err := j.write(ctx, r.Plan); err != nil {
		return Report{}, err
	}
	return Report{Output: j.output()}, j.dirs.move(j.dirs.staging, j.dirs.final)
}

func (n *Node) removeDrill(_ context.Context, r Request) (Report, error) {
	dirs, err := directoriesOf(n.cfg, r.Drill)
	if err != nil {
		return Report{}, err
	}
	var found bool
	for _, dir := range slices.Concat(dirs.final, dirs.staging) {
		exists, err := dirs.exists(dir)
		if err != nil {
			return Report{}, err
		}
		found = found || exists
	}
	return Report{Removed: found}, dirs.removeDrill()
}
