package tasks

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"sync"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// taskLease is how long a task runs without being polled.
const taskLease = 30 * time.Second

// Copier does the tasks with which a way of returning copies, on one broker. It gets one task at a time.
type Copier interface {
	// Open precedes each task of a driver that needs Kafka.
	Open(ret *meta.Return, parts []Part) error
	// Perform does a task of the way's own kind for one partition. Several partitions are visited at once.
	Perform(kind string, ret *meta.Return, v *Visit) error
}

// Worker runs the tasks that this broker is given.
type Worker struct {
	room      *vaultRoom
	savings   savings
	env       *host.Env
	newCopier func(*host.Env) Copier

	mu       sync.Mutex
	jobs     map[string]*job     // by task id; guarded by mu
	sessions map[string]*session // by mirror; guarded by mu
}

// job is a running task.
type job struct {
	*Task
	cancel context.CancelFunc
	lease  *time.Timer
	done   chan struct{}
	// ending is done once end has asked a task that follows to finish its visits.
	ending context.Context
	end    context.CancelFunc

	mu     sync.Mutex
	report Report // guarded by mu
}

// session is what a broker caches between the tasks of one return. Only the newest job uses it.
type session struct {
	last   *job // guarded by worker.mu
	pool   *pool
	copier Copier
}

// NewWorker returns a broker's worker.
func NewWorker(env *host.Env, newCopier func(*host.Env) Copier) *Worker {
	return &Worker{
		env: env, newCopier: newCopier, room: &vaultRoom{vault: env.VaultWriter},
		jobs: map[string]*job{}, sessions: map[string]*session{},
	}
}

// Register has the worker serve the tasks that dispatchers send.
func (w *Worker) Register(peers *peer.Router) { opTask.Handle(peers, w.serve) }

// serve starts or polls a task.
func (w *Worker) serve(_ context.Context, p peer.Header, q poll) (Report, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if q.Start != nil && w.env.Ctx.Err() == nil {
		if q.Start.Revision != 0 && p.Sender != localstate.ControllerOf(w.env.Node.Image()) {
			return Report{}, errors.New("the controller has changed")
		}
		if w.isSuperseded(p.Mirror, q.Start) {
			return Report{}, errors.New("a later step has replaced the task")
		}
		w.start(p.Mirror, q.ID, q.Start)
	}
	j := w.jobs[q.ID]
	if j == nil {
		return Report{}, errors.New("the task was interrupted")
	}
	if q.End {
		j.end()
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.report.Done {
		j.lease.Stop()
		delete(w.jobs, q.ID)
	} else if j.lease.Reset(taskLease); !q.Progress {
		return Report{IsSettled: j.report.IsSettled}, nil
	}
	report := j.report
	report.Results = slices.Clone(report.Results) // the task keeps replacing its elements
	return report, nil
}

// isSuperseded reports whether a later task has overtaken t on another connection. It is called with mu held.
func (w *Worker) isSuperseded(mirror string, t *Task) bool {
	s := w.sessions[mirror]
	if t.Revision == 0 || s == nil {
		return false
	}
	return t.Revision < s.last.Revision || t.Driver == s.last.Driver && t.Sequence < s.last.Sequence
}

// start is called with mu held.
func (w *Worker) start(mirror, id string, t *Task) {
	ctx, cancel := context.WithCancel(w.env.Ctx)
	j := &job{Task: t, cancel: cancel, done: make(chan struct{})}
	j.ending, j.end = context.WithCancel(ctx)
	j.lease = time.AfterFunc(taskLease, func() {
		cancel()
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.jobs, id)
	})
	w.jobs[id] = j
	run := func() error { return w.inspect(ctx, j) }
	if t.Revision != 0 {
		if w.sessions[mirror] == nil {
			w.sessions[mirror] = &session{copier: w.newCopier(w.env)}
		}
		s := w.sessions[mirror]
		previous := s.last
		s.last, run = j, func() error {
			previous.stop()
			return w.perform(ctx, mirror, s, j)
		}
	}
	started := w.env.TryStart(func() {
		defer close(j.done)
		defer cancel()
		err := run()
		j.update(func(r *Report) {
			if r.Done = true; err != nil {
				r.Error = err.Error()
			}
		})
	})
	if !started {
		j.lease.Stop()
		close(j.done)
		delete(w.jobs, id)
	}
}

func (j *job) stop() {
	if j != nil {
		j.cancel()
		<-j.done
	}
}

func (j *job) update(change func(*Report)) {
	j.mu.Lock()
	defer j.mu.Unlock()
	change(&j.report)
}

// CloseSessions drops the connections and positions of the operations that have ended.
func (w *Worker) CloseSessions(ended func(mirror string) bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for mirror, s := range w.sessions {
		if ended(mirror) {
			delete(w.sessions, mirror)
			s.last.stop()
			s.pool.close()
		}
	}
}

// inspect runs a task that changes neither cluster's topics.
func (w *Worker) inspect(ctx context.Context, j *job) error {
	if j.Kind == Clients {
		j.update(func(r *Report) { r.Clients = w.env.Clients.Connected() })
		return nil
	}
	if j.Kind == Transactors {
		ids, err := transactorsHere(ctx, w.env.Transactions, j.Task)
		j.update(func(r *Report) { r.TransactionalIDs = ids })
		return err
	}
	if j.Kind == Groups {
		groups, err := groupsHere(ctx, w.env, j.Task)
		j.update(func(r *Report) { r.Groups = groups })
		return err
	}
	if u := w.env.VaultWriter.Usage(); u.MaxBytes >= 0 {
		j.update(func(r *Report) { r.VaultRoom = map[types.BrokerID]int64{w.env.Node.NodeID(): u.MaxBytes - u.Bytes} })
	}
	if j.Kind == Survey {
		j.update(func(r *Report) { r.DiskFree = diskFree(w.env) })
	}
	pool, err := newPool(w.env, j.Kafka)
	if err != nil {
		return err
	}
	defer pool.close()
	return pool.visit(ctx, j, func(v *Visit) error {
		switch {
		case j.Kind == Count:
			return v.count()
		case j.Kind == Expiry:
			return v.findExpired()
		case j.Kind == Growth && v.Newer != nil:
			return v.measureGrowth()
		case j.Kind == MeasureOlder && v.Newer != nil:
			return v.measureOlder()
		case j.Kind == Writers && len(v.Positions) == 2:
			return v.findWriters(v.Positions[0], v.Positions[1])
		case j.Kind == Measure:
			return v.measure()
		case j.Kind == SaveNewer && v.Newer != nil:
			return v.saveNewerAtSource()
		case j.Kind == SaveCopy && v.Newer != nil:
			return v.saveNewerHere()
		case j.Kind == SaveTail:
			v.room = w.room
			return w.savings.alone(v.Ctx, v.TopicPartition, v.saveTailAlone)
		}
		return v.survey(false)
	})
}

// diskFree returns this broker's entry of Report.DiskFree, or nil if it is unknown.
func diskFree(env *host.Env) map[types.BrokerID]int64 {
	if env.Storage == nil {
		return nil
	}
	var free []int64
	for _, d := range env.Storage.Disks() {
		if d.Fault == nil {
			free = append(free, d.Free)
		}
	}
	if len(free) == 0 {
		return nil
	}
	return map[types.BrokerID]int64{env.Node.NodeID(): slices.Min(free)}
}

// perform runs a driver's task.
func (w *Worker) perform(ctx context.Context, mirror string, s *session, j *job) (err error) {
	e := host.AwaitRun(ctx, func(name string) *meta.Mirror {
		if e, ok := w.env.Node.Image().Mirror(name); ok && e.ModRevision >= j.Revision {
			return e
		}
		return nil
	}, mirror)
	if e == nil || e.Record.WithFollower().Writing() == nil {
		return errors.New("the return is not in this broker's metadata")
	}
	e = new(*e)
	e.Record = e.Record.WithFollower()
	ret := e.Record.Writing()
	switch j.Kind {
	case Quiesce:
		return nil
	case Prepare:
		w.env.Clients.Reconnect(mirror)
		j.update(func(r *Report) {
			r.Clients = w.env.Clients.Connected()
			r.Unprepared, r.Unpreparable = w.env.Clients.Unprepared(mirror)
			r.Members, r.Fetchers = w.env.Clients.CountConsumers(mirror)
		})
		return nil
	case Fence, Unfence:
		return setFences(ctx, w.env, e, j.Parts, j.Kind == Fence)
	case ConcludeRetries:
		return concludeRetries(ctx, w.env, ret)
	case MarkFollowed:
		return markFollowed(ctx, w.env, ret, j.Parts)
	}
	if to := ConnectionOf(ret); s.pool == nil || !reflect.DeepEqual(s.pool.to, to) {
		s.pool.close()
		if s.pool, err = newPool(w.env, to); err != nil {
			return err
		}
	}
	for _, p := range j.Parts {
		if t := ret.Topic(p.Topic); t == nil || p.Partition < 0 || int(p.Partition) >= len(t.Partitions) {
			return errors.New("the task belongs to another return")
		}
	}
	if err := s.copier.Open(ret, j.Parts); err != nil {
		return err
	}
	return s.pool.visit(ctx, j, func(v *Visit) error {
		perform := func() error { return v.perform(v.Kind, ret, s.copier) }
		if v.Kind == Save {
			return w.savings.alone(v.Ctx, v.TopicPartition, perform)
		}
		return perform()
	})
}
