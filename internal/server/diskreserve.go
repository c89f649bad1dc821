package server

import (
	"context"
	"path/filepath"
	"strings"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/reserve"
)

const reservePollEvery = 100 * time.Millisecond

// withReserve adds the disk reserve to a real file system.
func withReserve(fsys vfs.FS) vfs.FS {
	if disk, ok := fsys.(reserve.Disk); ok {
		return reserve.New(disk, reserveClass)
	}
	return fsys
}

// reserveClass keeps segments, and their copies in compaction and the vault, out of the reserve.
func reserveClass(name string) reserve.Class {
	if !strings.Contains(filepath.Base(name), ".log") {
		return reserve.Essential
	}
	if tp, _ := logdir.ParsePartitionDir(filepath.Base(filepath.Dir(name))); tp.Topic == coordinator.OffsetsTopic || tp.Topic == transactions.StateTopic {
		return reserve.State
	}
	return reserve.Bulk
}

// guardDirs gives each locked log directory a reserve.
func (b *Broker) guardDirs(context.Context) error {
	if r, ok := b.fs.(*reserve.FS); ok {
		for _, d := range b.dirs.Opened() {
			if err := r.Guard(d.Path, b.cfg.LogDirReserveBytes); err != nil {
				b.logger.Warn("cannot prepare the disk reserve", "dir", d.Path, "err", err)
			}
		}
	}
	return nil
}

// keepReserve allocates the reserves and maintains them until the node closes.
func (b *Broker) keepReserve(context.Context) error {
	r, ok := b.fs.(*reserve.FS)
	if !ok {
		return nil
	}
	failing := false
	poll := func() {
		err := r.Poll()
		if err != nil && !failing {
			b.logger.Warn("cannot maintain the disk reserve; a full disk may stop this node", "err", err)
		}
		failing = err != nil
	}
	poll()
	b.work.Go(func() {
		for clock.Sleep(b.ctx, reservePollEvery) == nil {
			poll()
		}
	})
	return nil
}
