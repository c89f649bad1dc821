package partition

import (
	"context"
	"path/filepath"
	"slices"
	"sync/atomic"

	"tidemark/internal/broker/logdir"
	"tidemark/internal/storage/vfs"
)

// Close closes every log and the shards, and reports whether all logs closed cleanly.
// All logs write their files first, so that one sync can cover a whole log directory.
func (set *Set) Close() bool {
	all := slices.Collect(set.All())
	for _, p := range all {
		p.deferred.Store(nil) // its directory stays as the last process left it
	}
	finish := make([]func(synced bool) error, len(all))
	clean := set.closeStep(all, func(i int) (err error) {
		finish[i], err = all[i].beginClose()
		return err
	})
	paths, synced := map[*logdir.Dir][]string{}, map[*logdir.Dir]bool{}
	for i, p := range all {
		if finish[i] != nil {
			paths[p.dir] = append(paths[p.dir], filepath.Join(p.dir.Path, p.tp.String()))
		}
	}
	for d, dirs := range paths {
		synced[d] = vfs.SyncAll(d.FS, dirs)
	}
	finished := set.closeStep(all, func(i int) error {
		if finish[i] == nil {
			return nil
		}
		return finish[i](synced[all[i].dir])
	})
	for _, s := range set.shards {
		s.close()
	}
	return clean && finished
}

// closeStep runs step for each partition on its shard, and reports whether all succeeded.
func (set *Set) closeStep(all []*Partition, step func(i int) error) bool {
	var succeeded atomic.Int64
	for i, p := range all {
		set.tell(p, func() {
			if err := step(i); err != nil {
				set.env.logger.Error("partition wasn't closed cleanly", "err", err)
				return
			}
			succeeded.Add(1)
		})
	}
	err := set.awaitShards(context.WithoutCancel(set.env.ctx), func() {})
	return err == nil && succeeded.Load() == int64(len(all))
}

// close closes this partition alone.
func (p *Partition) close() error {
	finish, err := p.beginClose()
	if finish == nil {
		return err
	}
	return finish(false)
}
