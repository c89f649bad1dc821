package server

import (
	"cmp"
	"context"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// register writes this node's registration and keeps its lease. If nobody is the
// controller this node becomes it, and elects leaders where partitions need
// them (R10: always anew, in a higher leader epoch). A node with many partitions opens them first,
// except for its backlog.
func (b *Broker) register(ctx context.Context) error {
	if err := b.partitions.SettleIfCrowded(ctx); err != nil {
		return err
	}
	if err := b.session.Register(ctx); err != nil {
		return err
	}
	b.dirs.SaveNodeRecord(b.Image())
	b.fetchers.Wake()
	clock.Go(b.ctx, &b.work, b.session.KeepLease)
	if err := b.session.SweepAlone(ctx); err != nil {
		return err
	}
	var err error
	if b.partitions.HasBacklog() {
		err = b.controller.ElectFirst(ctx, b.partitions.OpenedFirst())
	} else {
		err = b.startController(ctx)
	}
	if err != nil {
		return err
	}
	return b.partitions.Settle(ctx)
}

// startController returns once the elections that are due have been written.
func (b *Broker) startController(ctx context.Context) error {
	if err := b.controller.Step(ctx); err != nil {
		return err
	}
	clock.Go(b.ctx, &b.work, func() { b.controller.Run(b.ctx) })
	return nil
}

// openBacklog elects the leaders of the deferred partitions and opens their logs, while the node serves the others.
func (b *Broker) openBacklog(ctx context.Context) error {
	if b.partitions.HasBacklog() {
		if err := b.electAndOpen(ctx); err != nil {
			return err
		}
		if err := b.partitions.EndBacklog(ctx); err != nil {
			return err
		}
	}
	b.dirs.EndRecovery()
	return nil
}

// electAndOpen does one after the other if clients are writing meanwhile, which leaves them a share of the CPU.
// A standby does both at once, because a failover needs every leader and every log.
func (b *Broker) electAndOpen(ctx context.Context) error {
	if b.partitions.TakesWritesEarly() {
		b.logger.Info("serving the most recently written partitions while the others are opened", "partitions", len(b.partitions.OpenedFirst()),
			"of", b.partitions.Len(), "took", clock.Since(b.ctx, b.started).Round(time.Millisecond))
		if err := b.startController(ctx); err != nil {
			return err
		}
		return b.partitions.OpenBacklog(ctx)
	}
	var opening sync.WaitGroup
	var openErr error
	clock.Go(ctx, &opening, func() { openErr = b.partitions.OpenBacklog(ctx) })
	err := b.startController(ctx)
	clock.Join(ctx, &opening)
	return cmp.Or(err, openErr)
}

// keptSince names the registration since which this node has lost nothing (R11):
// the one before in this process, which only lapsed, or the one that a clean
// shutdown ended. There is none once a log dir has failed.
func (b *Broker) keptSince(before types.BrokerEpoch) types.BrokerEpoch {
	if before == 0 {
		return b.dirs.CleanSince()
	}
	if b.dirs.AnyFailed() {
		return types.NoBrokerEpoch
	}
	return before
}

func (b *Broker) httpAddr() string {
	return cmp.Or(b.opts.HTTPAddr, b.cfg.HTTPListener)
}

// describe returns what a new registration says about this node.
func (b *Broker) describe(previous types.BrokerEpoch) meta.BrokerRecord {
	return meta.BrokerRecord{
		Endpoints: b.addrs, HTTP: b.httpAddr(), Rack: b.cfg.Rack, Roles: []string{"broker", "controller"},
		DirectoryID: b.dirs.DirectoryID(), Directories: b.dirs.DirectoryIDs(), Features: b.opts.Features, CleanShutdownEpoch: b.keptSince(previous),
		Software: "tidemark " + b.opts.Version, StartedAt: b.opts.Now(),
	}
}

// LeaseID is the lease of this node's present registration, 0 if there is none.
func (b *Broker) LeaseID() meta.LeaseID { return b.session.LeaseID() }
