package server

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
)

// Close ends the node cleanly: no new requests, requests under way answered
// until ctx ends, mirrors and coordinators stopped, the registration ended, logs
// synced and closed, the clean-shutdown mark written. It may be called more than once.
func (b *Broker) Close(ctx context.Context) error {
	b.closed.Do(func() { b.closeErr = b.shutDown(ctx) })
	return b.closeErr
}

// Quiesce stops all writes to the logs that this node leads, for a stop of the whole cluster. Only Close may follow.
// That then writes nothing to the metadata store, which is losing its quorum.
func (b *Broker) Quiesce(ctx context.Context) error {
	b.ready.Store(false)
	if b.quorum != nil {
		b.quorum.StopsWithAll()
	}
	running := b.services.Load()
	return running.requests.Load().Close(ctx, func() {
		running.txns.Close()
		running.groups.Close()
	})
}

// abort undoes a start that failed.
func (b *Broker) abort() error {
	ctx, cancel := context.WithTimeout(context.Background(), abortWait)
	defer cancel()
	return b.Close(ctx)
}

// abortWait bounds the wait for the clients that a starting node has begun to serve.
const abortWait = 30 * time.Second

func (b *Broker) shutDown(ctx context.Context) error {
	var faults []error
	note := func(what string, err error) {
		if err != nil {
			faults = append(faults, fmt.Errorf("%s: %w", what, err))
		}
	}
	b.ready.Store(false)
	running := b.services.Load()
	quiesced := running != nil && running.requests.Load().IsClosed()
	if running != nil && running.mirrors != nil {
		running.mirrors.Rewinds().RecordProgress(ctx) // while this node still leads its partitions
	}
	if b.session != nil && b.cfg.ControlledShutdown && !quiesced && (running != nil || b.opts.virtual != nil) {
		b.session.Drain(ctx)
	}
	epoch := b.dirs.CleanShutdownEpoch() // what nobody has added to, if this process never registered
	if b.session != nil {
		if e, ok := b.BrokerEpoch(); ok {
			epoch = e
		}
	}
	if running != nil && running.mirrors != nil {
		running.mirrors.Close()
	}
	if b.server != nil {
		// What doesn't end in time is cut off: that is the caller's choice, not a fault.
		if err := b.server.Shutdown(ctx); err != nil {
			b.logger.Warn("requests were interrupted by the shutdown", "err", err)
		}
	}
	if running != nil {
		running.txns.Close()
		running.groups.Close()
	}
	if b.events != nil {
		b.events.Close()
	}
	if b.chores != nil {
		b.chores.close()
	}
	if b.fetchers != nil {
		b.fetchers.Close()
	}
	if running != nil && !quiesced {
		advanceNodeRecord(b.ctx, b)
	}
	b.cancel()
	if b.session != nil && !quiesced { // another node can be the controller while the logs are synced
		note("end the registration", b.session.Unregister(context.WithoutCancel(ctx)))
	}
	clock.Stop(b.ctx, b.cancel, &b.work)
	clean := b.partitions.Close()
	var image *meta.Image
	if b.session != nil {
		image = b.Image()
		if errors.Is(b.Health(), meta.ErrWentBack) {
			b.dirs.RecordRollback(image)
		}
	}
	note("write the checkpoints", b.dirs.Close(clean, epoch, image))
	if b.closeMeta != nil {
		note("close the metadata store", b.closeMeta())
	}
	return errors.Join(faults...)
}
