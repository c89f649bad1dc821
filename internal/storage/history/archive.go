package history

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

const (
	manifestFile = "manifest.json"
	// filesPerSegment counts the data, two indexes and the producer snapshot.
	filesPerSegment = 4
)

// removal is the segments that left one log together. Only dated changes, under Store.mu.
type removal struct {
	log.Version
	partition meta.PartitionID
	// at rises with each removal of the partition.
	at types.Millis
	// dated is at, unless a clock that was ahead has put that in the future.
	dated  types.Millis
	logDir string
	usage
}

// archive keeps each removal in <log dir>/history/segments/<topic id>-<partition>.<time>/.
type archive struct {
	fs     vfs.FS
	logger *slog.Logger

	mu       sync.Mutex                      // guards the following
	removals map[meta.PartitionID][]*removal // oldest first
	used     map[string]usage                // by log directory
	unsynced []*removal
	// losses has the newest removal of each partition that could not be kept, until the next Record.
	losses map[meta.PartitionID]types.Millis
	// leftovers are the directories that could not be deleted.
	leftovers []string
}

func segmentsDir(logDir string) string { return filepath.Join(logDir, DirName, "segments") }

// openArchive deletes what a crash left incomplete, and skips what cannot be read.
func openArchive(o Options, now types.Millis) *archive {
	a := &archive{fs: o.FS, logger: o.Logger, removals: map[meta.PartitionID][]*removal{}, used: map[string]usage{}, losses: map[meta.PartitionID]types.Millis{}}
	for _, logDir := range o.LogDirs {
		names, _ := o.FS.List(segmentsDir(logDir)) // usually absent
		for _, name := range names {
			dir := filepath.Join(segmentsDir(logDir), name)
			key, time, _ := strings.Cut(name, ".")
			id, named := parsePartitionKey(key)
			at, errTime := strconv.ParseInt(time, 10, 64)
			var v log.Version
			text, err := vfs.ReadFile(o.FS, filepath.Join(dir, manifestFile), 64<<20)
			if named && errTime == nil && (err != nil || !json.Valid(text)) {
				a.lose(id, types.Millis(at))
			}
			switch {
			case vfs.IsDiskFault(err) || vfs.IsNoHandle(err):
				o.Logger.Error("cannot read part of the history", "dir", dir, "err", err)
			case err != nil || errTime != nil || !named || json.Unmarshal(text, &v) != nil:
				o.Logger.Warn("removing an incomplete part of the history", "dir", dir, "err", o.FS.RemoveAll(dir))
			default:
				v.Dir = dir
				a.insert(id, types.Millis(at), now, filepath.Clean(logDir), v)
			}
		}
	}
	return a
}

func (a *archive) insert(id meta.PartitionID, at, now types.Millis, logDir string, v log.Version) *removal {
	r := &removal{Version: v, partition: id, at: at, dated: min(at, now), logDir: logDir, usage: usage{inodes: 2}}
	for _, s := range v.Segments {
		r.usage = r.plus(usage{s.Size, filesPerSegment})
	}
	list := a.removals[id]
	i, _ := slices.BinarySearchFunc(list, at, func(r *removal, at types.Millis) int { return cmp.Compare(r.at, at) })
	a.removals[id] = slices.Insert(list, i, r)
	a.used[logDir] = a.used[logDir].plus(r.usage)
	return r
}

// add links the segments, without a sync. If that fails, the history begins after them.
func (a *archive) add(id meta.PartitionID, at, now types.Millis, v log.Version) {
	logDir, from := filepath.Dir(v.Dir), v.Dir
	v.Dir = filepath.Join(segmentsDir(logDir), fmt.Sprintf("%s.%d", partitionKey(id), at))
	if err := a.link(from, v); err != nil {
		a.logger.Warn("cannot keep removed segments in the history", "log", from, "err", errors.Join(err, a.fs.RemoveAll(v.Dir)))
		a.lose(id, at)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.unsynced = append(a.unsynced, a.insert(id, at, now, logDir, v))
}

func (a *archive) lose(id meta.PartitionID, at types.Millis) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.losses[id] = max(a.losses[id], at)
}

func (a *archive) takeLosses() map[meta.PartitionID]types.Millis {
	a.mu.Lock()
	defer a.mu.Unlock()
	losses := a.losses
	a.losses = map[meta.PartitionID]types.Millis{}
	return losses
}

// redate moves the removals that are dated in the future to now.
func (a *archive) redate(now types.Millis) {
	for _, r := range a.all() {
		r.dated = min(r.dated, now)
	}
}

func (a *archive) link(from string, v log.Version) error {
	if err := a.fs.MkdirAll(v.Dir); err != nil {
		return err
	}
	for _, s := range v.Segments {
		if _, err := s.Link(a.fs, from, v.Dir); err != nil {
			return err
		}
	}
	text, _ := json.Marshal(v) // a plain struct
	f, err := a.fs.Create(filepath.Join(v.Dir, manifestFile))
	if err != nil {
		return err
	}
	_, err = f.WriteAt(text, 0)
	return errors.Join(err, f.Close())
}

// syncsAtOnce lets the file system combine syncs.
const syncsAtOnce = 32

// sync makes the new removals durable, and reports whether there were any.
func (a *archive) sync() bool {
	a.mu.Lock()
	list := a.unsynced
	a.unsynced = nil
	a.mu.Unlock()
	for some := range slices.Chunk(list, syncsAtOnce) {
		var work sync.WaitGroup
		for _, r := range some {
			work.Go(func() {
				if err := a.syncRemoval(r); err != nil {
					a.logger.Warn("cannot sync removed segments; they leave the history", "dir", r.Dir, "err", err)
					a.remove(r)
					a.lose(r.partition, r.at)
				}
			})
		}
		work.Wait()
	}
	return len(list) > 0
}

func (a *archive) syncRemoval(r *removal) error {
	names, err := a.fs.List(r.Dir)
	for _, name := range names {
		f, errOpen := a.fs.Open(filepath.Join(r.Dir, name))
		if errOpen != nil {
			return errOpen
		}
		err = errors.Join(err, f.Sync(), f.Close())
	}
	for dir := r.Dir; err == nil && dir != filepath.Dir(r.logDir); dir = filepath.Dir(dir) {
		err = a.fs.SyncDir(dir)
	}
	return err
}

// remove deletes a removal. It renames the directory first, so that nothing links a part of it.
func (a *archive) remove(r *removal) {
	a.mu.Lock()
	isIt := func(other *removal) bool { return other == r }
	a.unsynced = slices.DeleteFunc(a.unsynced, isIt)
	if a.removals[r.partition] = slices.DeleteFunc(a.removals[r.partition], isIt); len(a.removals[r.partition]) == 0 {
		delete(a.removals, r.partition)
	}
	a.used[r.logDir] = a.used[r.logDir].minus(r.usage)
	a.mu.Unlock()
	dir := r.Dir
	if a.fs.Rename(dir, dir+".deleted") == nil {
		dir += ".deleted"
	}
	a.delete(dir)
}

func (a *archive) delete(dir string) bool {
	err := a.fs.RemoveAll(dir)
	if err != nil {
		a.logger.Error("cannot delete segments of the history; retrying", "dir", dir, "err", err)
		a.mu.Lock()
		defer a.mu.Unlock()
		a.leftovers = append(a.leftovers, dir)
	}
	return err == nil
}

// deleteLeftovers repeats the deletions that have failed, and reports whether none is left.
func (a *archive) deleteLeftovers() bool {
	a.mu.Lock()
	dirs := a.leftovers
	a.leftovers = nil
	a.mu.Unlock()
	return len(slices.DeleteFunc(dirs, a.delete)) == 0
}

func (a *archive) of(id meta.PartitionID) []*removal {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.removals[id])
}

func (a *archive) newest(id meta.PartitionID) (at types.Millis) {
	if list := a.of(id); len(list) > 0 {
		at = list[len(list)-1].at
	}
	return at
}

// all returns the removals, oldest first.
func (a *archive) all() (list []*removal) {
	a.mu.Lock()
	for _, some := range a.removals {
		list = append(list, some...)
	}
	a.mu.Unlock()
	slices.SortFunc(list, func(a, b *removal) int { return cmp.Or(cmp.Compare(a.dated, b.dated), cmp.Compare(a.at, b.at)) })
	return list
}

func (a *archive) usage(logDir string) usage {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.used[filepath.Clean(logDir)]
}
