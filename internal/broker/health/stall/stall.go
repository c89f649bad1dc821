// Package stall notices that a node's disks or its metadata store have stopped responding.
package stall

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
)

// The watch counts its own ticks, so that a process which was suspended does not blame its disks.
const (
	tick = time.Second
	// probeTicks pass between two probes, and one that takes hungTicks is hung.
	probeTicks = 2
	hungTicks  = 8
	// A disk that has hung is trusted again after steadyTicks in which no probe took slowTicks.
	steadyTicks = 15
	slowTicks   = hungTicks / 2
)

// ErrStillLeads is part of the reason why a node is not serving, if stopping it would still disturb clients.
var ErrStillLeads = errors.New("the node still leads partitions")

// ErrLeaseLapsed is the reason if a node makes progress, but cannot renew its registration. It still votes, follows and serves.
var ErrLeaseLapsed = errors.New("the registration has expired: the metadata store can't be reached")

// ErrNotReplaced is part of that reason if all the node's in-sync followers still fetch from it.
var ErrNotReplaced = errors.New("its in-sync followers still fetch from it")

// TakesClients reports whether a node should get new clients, given the reason why it is not serving, or nil.
// A leader that only lacks a metadata quorum should.
func TakesClients(reason error) bool { return reason == nil || errors.Is(reason, ErrNotReplaced) }

// Probe is a small operation that returns once its subject has made progress, or its context has ended.
type Probe struct {
	// Dir is the directory that it writes to, and is empty for the metadata store.
	Dir string
	// Unsynced is set if it does not wait for the disk, like an append.
	Unsynced bool
	Run      func(context.Context)
}

// State is what the probes have found.
type State struct {
	// DiskHangs and MetadataHangs are set while such a probe is overdue.
	DiskHangs, MetadataHangs bool
	// Dirs hang, or have not been steady since.
	Dirs []string
	// NoWrites are those of them in which even an unsynced write hangs.
	NoWrites []string
}

// Err says why the node is not ready. It names no path, because probes need no authentication.
func (s State) Err() error {
	switch {
	case s.DiskHangs:
		return errors.New("a disk has stalled: it completes no sync")
	case len(s.Dirs) > 0:
		return errors.New("a disk has stalled, and is not steady yet")
	case s.MetadataHangs:
		return errors.New("this node's member of the metadata quorum has stalled")
	}
	return nil
}

// Watch holds the present State. Its zero value reports no stall.
type Watch struct {
	state atomic.Pointer[State]
	// IsShared is set by the watch's owner if another node's disk may have stalled too.
	IsShared atomic.Bool
}

// State never waits.
func (w *Watch) State() State {
	if s := w.state.Load(); s != nil {
		return *s
	}
	return State{}
}

// watched is one probe's history.
type watched struct {
	Probe
	running atomic.Bool
	// waited counts the ticks of the running probe, and distrust those until the disk is trusted again.
	waited, distrust int
}

func (p *watched) count() {
	p.waited++
	if !p.running.Load() {
		p.waited = 0
	}
	switch {
	case p.waited >= hungTicks, p.distrust > 0 && p.waited >= slowTicks:
		p.distrust = steadyTicks
	case p.distrust > 0:
		p.distrust--
	}
}

func stateOf(all []watched) (s State) {
	for i := range all {
		p := &all[i]
		hangs := p.waited >= hungTicks
		if p.Dir == "" {
			s.MetadataHangs = hangs
		} else if p.distrust > 0 {
			s.DiskHangs = s.DiskHangs || hangs
			if !slices.Contains(s.Dirs, p.Dir) {
				s.Dirs = append(s.Dirs, p.Dir)
			}
		}
		if hangs && p.Unsynced {
			s.NoWrites = append(s.NoWrites, p.Dir)
		}
	}
	return s
}

// Run probes until ctx ends, and calls react at each tick. react must not use a disk.
func (w *Watch) Run(ctx context.Context, probes []Probe, react func(State), logger *slog.Logger) {
	var work sync.WaitGroup
	all := make([]watched, len(probes))
	for i, p := range probes {
		all[i].Probe = p
	}
	for n := 0; clock.Sleep(ctx, tick) == nil; n++ {
		for i := range all {
			p := &all[i]
			p.count()
			if n%probeTicks == 0 && p.waited == 0 {
				p.running.Store(true)
				clock.Go(ctx, &work, func() {
					defer p.running.Store(false)
					p.Run(ctx)
				})
			}
		}
		before, now := w.State(), stateOf(all)
		w.state.Store(&now)
		react(now)
		if before.MetadataHangs != now.MetadataHangs || !slices.Equal(before.Dirs, now.Dirs) {
			clock.Go(ctx, &work, func() { now.log(logger) }) // the log may be on that disk
		}
	}
	clock.Join(ctx, &work)
}

func (s State) log(logger *slog.Logger) {
	if err := s.Err(); err != nil {
		logger.Error("the node makes no progress", "err", err, "dirs", s.Dirs)
		return
	}
	logger.Info("the node makes progress again")
}
