package partition

import (
	"context"
	"slices"

	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// syncBatch is how many logs may share one sync of their file system.
const syncBatch = 512

// noteUnsynced keeps the partition among those that SyncWritten visits while its log has unsynced writes.
func (p *Partition) noteUnsynced() {
	if !p.awaitsSync && p.log.NeedsSync() {
		p.awaitsSync = true
		p.env.unsynced.Store(p, p)
	}
}

// SyncWritten syncs the logs that were written since its last call, and reports whether there were any.
// Once their recovery points are checkpointed, a start after a crash reads only later writes.
// No shard waits for these syncs.
func (set *Set) SyncWritten(ctx context.Context) bool {
	written := slices.Collect(set.walk(&set.env.unsynced))
	for _, dir := range set.dirs.Opened() {
		inDir := slices.DeleteFunc(slices.Clone(written), func(p *Partition) bool { return p.dir != dir })
		for batch := range slices.Chunk(inDir, syncBatch) {
			if ctx.Err() != nil {
				return false
			}
			syncLogs(context.WithoutCancel(ctx), dir.FS, batch) // a job that has begun must be ended
		}
	}
	return len(written) > 0
}

// syncLogs syncs partitions of one log directory. A failed sync takes the directory offline, which reports it.
func syncLogs(ctx context.Context, fsys vfs.FS, partitions []*Partition) {
	var begun []*Partition
	var jobs []*log.FlushJob
	var dirs []string
	for _, p := range partitions {
		p.env.unsynced.Delete(p)
		var job *log.FlushJob
		var dir string
		err := p.Do(ctx, func(*Owned) (err error) {
			dir = p.log.Dir()
			job, err = p.log.StartBackgroundSync()
			p.awaitsSync = err == nil // otherwise it is listed again
			return err
		})
		if err == nil {
			begun, jobs, dirs = append(begun, p), append(jobs, job), append(dirs, dir)
		}
	}
	results := make([]error, len(jobs))
	if !vfs.SyncAll(fsys, dirs) {
		_ = vfs.Each(fsys, len(jobs), func(i int) error {
			results[i] = jobs[i].Sync()
			return nil
		})
	}
	for i, p := range begun {
		_ = p.Do(ctx, func(*Owned) error {
			p.awaitsSync = false
			return p.log.EndFlush(jobs[i], results[i])
		})
		jobs[i].Release()
	}
}
