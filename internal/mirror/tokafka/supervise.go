package tokafka

import (
	"context"
	"reflect"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/tokafka/asclient"
	"tidemark/internal/mirror/tokafka/kafkareturn/driving"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/passwords"
	"tidemark/internal/mirror/tokafka/sourcerestore"
)

const (
	superviseInterval = time.Second
	cleanupRetry      = 5 * time.Second
)

// Notice is called whenever a mirror's record may have changed. It does not block.
func (svc *Service) Notice(image *meta.Image) {
	hasWork := passwords.AreStored(image)
	for e := range image.Mirrors() {
		svc.recovery.Notice()
		hasWork = hasWork || e.Record.WithFollower().Return != nil || e.Record.SourceRestore != nil || e.Record.SourceFence != nil
	}
	for e := range image.Ledger() { // after a rollback, the mirror copies a saved tail
		hasWork = hasWork || e.Record.Kind == meta.LedgerSaved
	}
	if !hasWork {
		return
	}
	svc.supervising.Do(func() {
		svc.env.Start(svc.supervise)
		svc.env.Start(func() { svc.remirrored.Run(svc.recovery.CleanUpRoundTrips) })
	})
	clock.Signal(svc.wake)
}

// routine is work for one version of a return, for one abandoned fence, or for stored passwords.
type routine struct {
	version any
	// revision is that of the mirror's record when the routine was started.
	revision meta.Revision
	run      func(context.Context)
	stop     func()
	done     chan struct{}
}

// hasEnded reports whether the routine has returned.
func (r routine) hasEnded() bool {
	return clock.IsClosed(r.done)
}

// isOutdated reports whether a routine must give way to the one that is due. A return that halts
// and is resumed has its earlier version again, and the halt may not have been noticed in between.
// ended must have been read before due, which otherwise may lack the routine's last change.
func (r routine) isOutdated(due routine, ended bool) bool {
	return ended && r.revision != due.revision || !reflect.DeepEqual(r.version, due.version)
}

// supervise keeps this node's routines in line with the metadata. Any change to a return,
// including the driver's own step to the next phase, replaces its driver.
func (svc *Service) supervise() {
	running := map[string]routine{}
	defer svc.worker.CloseSessions(func(string) bool { return true })
	for ctx := svc.env.Ctx; ctx.Err() == nil; _, _ = clock.Wait(ctx, superviseInterval, svc.wake) {
		ended := map[string]bool{}
		for key, r := range running {
			ended[key] = r.hasEnded()
		}
		due := svc.due(svc.env.Node.Image())
		for key, r := range running {
			if r.isOutdated(due[key], ended[key]) {
				r.stop()
				delete(running, key)
			} else {
				r.version = due[key].version // equal pointers are compared at no cost
				running[key] = r
			}
		}
		for key, r := range due {
			if _, ok := running[key]; !ok {
				ctx, cancel := context.WithCancel(ctx)
				r.done = make(chan struct{})
				r.stop = func() { cancel(); <-r.done }
				running[key] = r
				svc.env.Start(func() { defer close(r.done); r.run(ctx) })
			}
		}
		svc.worker.CloseSessions(func(mirror string) bool {
			rec, err := svc.mirror(mirror)
			return err != nil || rec.WithFollower().Writing() == nil
		})
	}
}

func (svc *Service) due(image *meta.Image) map[string]routine {
	due := map[string]routine{}
	if localstate.ControllerOf(image) != svc.env.Node.NodeID() {
		return due
	}
	for e := range image.Mirrors() {
		if ret := e.Record.WithFollower().Writing(); ret != nil {
			due["return/"+e.ID] = routine{version: ret, revision: e.ModRevision, run: func(ctx context.Context) {
				isAmended := ret.Following != nil && ret.Following.Amendment.Phase == meta.ReturnPreparing
				if ret == e.Record.Return && (ret.Phase == meta.ReturnPreparing || isAmended) {
					svc.recovery.EnterAllVaults(ctx, e.Record) // the nodes enter the saved tails before Kafka's are deleted
				}
				svc.drive(ctx, e)
			}}
		}
		if f := e.Record.SourceFence; sourcefence.IsAbandoned(image, f) {
			due["fence/"+e.ID] = routine{version: f.ID, revision: e.ModRevision, run: func(ctx context.Context) { svc.liftAbandoned(ctx, e.ID, f.ID) }}
		}
	}
	if passwords.AreDue(image) {
		due["passwords"] = routine{version: true, run: svc.erasePasswords}
	}
	return due
}

// drive carries out the present phase of a mirror's return or restore. It alone chooses the way of a return.
func (svc *Service) drive(ctx context.Context, e *meta.Mirror) {
	ctx, cancel := context.WithCancel(ctx)
	var measuring sync.WaitGroup
	defer clock.Stop(ctx, cancel, &measuring)
	clock.Go(ctx, &measuring, func() { svc.drivers.Measure(ctx, e) })
	op := svc.drivers.Open(e)
	if op.Ret.ToSource != nil {
		sourcerestore.Drive(ctx, op, svc.history)
		return
	}
	here := driving.Cluster{Peers: svc.peers, Routes: svc.routes, Tails: svc.recovery.TailsToDeliver, Amend: svc.plans.Amend}
	if op.Ret.Guest {
		driving.Drive(ctx, op, svc.guests.NewReturn(op, svc.failback), here)
		return
	}
	driving.Drive(ctx, op, asclient.NewReturn(op, svc.failback), here)
}

// erasePasswords runs for as long as some are due.
func (svc *Service) erasePasswords(ctx context.Context) {
	for pause := time.Duration(0); host.Sleep(ctx, pause); pause = cleanupRetry {
		if err := passwords.Erase(ctx, svc.env); err != nil && ctx.Err() == nil {
			svc.env.Logger.Warn("cannot erase the salted passwords yet", "err", err)
		}
	}
}

func (svc *Service) liftAbandoned(ctx context.Context, mirror, id string) {
	for {
		_, err := sourcefence.Cancel(ctx, svc.env, mirror, id)
		if err == nil || ctx.Err() != nil {
			return
		}
		svc.env.Logger.Error("cannot remove the fence of an interrupted switchover yet", "mirror", mirror, "err", err)
		host.Sleep(ctx, cleanupRetry)
	}
}
