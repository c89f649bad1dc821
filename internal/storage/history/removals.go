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

// removalStore keeps each removal in <log dir>/history/segments/<topic id>-<partition>.<time>/.
type removalStore struct {
	fs     vfs.FS
	logger *slog.Logger

	mu          sync.Mutex                      // guards the following
	byPartition map[meta.PartitionID][]*removal // oldest first
	used        map[string]usage                // by log directory
	unsynced    []*removal
	// losses has the newest removal of each partition that could not be kept, until the next Record.
	losses map[meta.PartitionID]types.Millis
	// leftovers are the directories that could not be deleted.
	leftovers []string
}

func segmentsDir(logDir string) string { return filepath.Join(logDir, DirName, "segments") }

// openRemovalStore deletes what a crash left incomplete, and skips what cannot be read.
func openRemovalStore(o Options, now types.Millis) *removalStore {
	s := &removalStore{
		fs: o.FS, logger: o.Logger,
		byPartition: map[meta.PartitionID][]*removal{}, used: map[string]usage{}, losses: map[meta.PartitionID]types.Millis{},
	}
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
				s.lose(id, types.Millis(at))
			}
			switch {
			case vfs.IsDiskFault(err) || vfs.IsNoHandle(err):
				o.Logger.Error("cannot read part of the history", "dir", dir, "err", err)
			case err != nil || errTime != nil || !named || json.Unmarshal(text, &v) != nil:
				o.Logger.Warn("removing an incomplete part of the history", "dir", dir, "err", o.FS.RemoveAll(dir))
			default:
				v.Dir = dir
				s.insert(id, types.Millis(at), now, filepath.Clean(logDir), v)
			}
		}
	}
	return s
}

func (s *removalStore) insert(id meta.PartitionID, at, now types.Millis, logDir string, v log.Version) *removal {
	r := &removal{Version: v, partition: id, at: at, dated: min(at, now), logDir: logDir, usage: usage{inodes: 2}}
	for _, segment := range v.Segments {
		r.usage = r.plus(usage{segment.Size, filesPerSegment})
	}
	list := s.byPartition[id]
	i, _ := slices.BinarySearchFunc(list, at, func(r *removal, at types.Millis) int { return cmp.Compare(r.at, at) })
	s.byPartition[id] = slices.Insert(list, i, r)
	s.used[logDir] = s.used[logDir].plus(r.usage)
	return r
}

// add links the segments, without a sync. If that fails, the history begins after them.
func (s *removalStore) add(id meta.PartitionID, at, now types.Millis, v log.Version) {
	logDir, from := filepath.Dir(v.Dir), v.Dir
	v.Dir = filepath.Join(segmentsDir(logDir), fmt.Sprintf("%s.%d", partitionKey(id), at))
	if err := s.link(from, v); err != nil {
		s.logger.Warn("cannot keep removed segments in the history", "log", from, "err", errors.Join(err, s.fs.RemoveAll(v.Dir)))
		s.lose(id, at)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsynced = append(s.unsynced, s.insert(id, at, now, logDir, v))
}

func (s *removalStore) lose(id meta.PartitionID, at types.Millis) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.losses[id] = max(s.losses[id], at)
}

func (s *removalStore) takeLosses() map[meta.PartitionID]types.Millis {
	s.mu.Lock()
	defer s.mu.Unlock()
	losses := s.losses
	s.losses = map[meta.PartitionID]types.Millis{}
	return losses
}

// redate moves the removals that are dated in the future to now.
func (s *removalStore) redate(now types.Millis) {
	for _, r := range s.all() {
		r.dated = min(r.dated, now)
	}
}

func (s *removalStore) link(from string, v log.Version) error {
	if err := s.fs.MkdirAll(v.Dir); err != nil {
		return err
	}
	for _, segment := range v.Segments {
		if _, err := segment.Link(s.fs, from, v.Dir); err != nil {
			return err
		}
	}
	text, _ := json.Marshal(v) // a plain struct
	f, err := s.fs.Create(filepath.Join(v.Dir, manifestFile))
	if err != nil {
		return err
	}
	_, err = f.WriteAt(text, 0)
	return errors.Join(err, f.Close())
}

// syncsAtOnce lets the file system combine syncs.
const syncsAtOnce = 32

// sync makes the new removals durable, and reports whether there were any.
func (s *removalStore) sync() bool {
	s.mu.Lock()
	list := s.unsynced
	s.unsynced = nil
	s.mu.Unlock()
	for some := range slices.Chunk(list, syncsAtOnce) {
		var work sync.WaitGroup
		for _, r := range some {
			work.Go(func() {
				if err := s.syncRemoval(r); err != nil {
					s.logger.Warn("cannot sync removed segments; they leave the history", "dir", r.Dir, "err", err)
					s.remove(r)
					s.lose(r.partition, r.at)
				}
			})
		}
		work.Wait()
	}
	return len(list) > 0
}

func (s *removalStore) syncRemoval(r *removal) error {
	names, err := s.fs.List(r.Dir)
	for _, name := range names {
		f, errOpen := s.fs.Open(filepath.Join(r.Dir, name))
		if errOpen != nil {
			return errOpen
		}
		err = errors.Join(err, f.Sync(), f.Close())
	}
	for dir := r.Dir; err == nil && dir != filepath.Dir(r.logDir); dir = filepath.Dir(dir) {
		err = s.fs.SyncDir(dir)
	}
	return err
}

// remove deletes a removal. It renames the directory first, so that nothing links a part of it.
func (s *removalStore) remove(r *removal) {
	s.mu.Lock()
	isIt := func(other *removal) bool { return other == r }
	s.unsynced = slices.DeleteFunc(s.unsynced, isIt)
	s.byPartition[r.partition] = slices.DeleteFunc(s.byPartition[r.partition], isIt)
	if len(s.byPartition[r.partition]) == 0 {
		delete(s.byPartition, r.partition)
	}
	s.used[r.logDir] = s.used[r.logDir].minus(r.usage)
	s.mu.Unlock()
	dir := r.Dir
	if s.fs.Rename(dir, dir+".deleted") == nil {
		dir += ".deleted"
	}
	s.delete(dir)
}

func (s *removalStore) delete(dir string) bool {
	err := s.fs.RemoveAll(dir)
	if err != nil {
		s.logger.Error("cannot delete segments of the history; retrying", "dir", dir, "err", err)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.leftovers = append(s.leftovers, dir)
	}
	return err == nil
}

// deleteLeftovers repeats the deletions that have failed, and reports whether none is left.
func (s *removalStore) deleteLeftovers() bool {
	s.mu.Lock()
	dirs := s.leftovers
	s.leftovers = nil
	s.mu.Unlock()
	return len(slices.DeleteFunc(dirs, s.delete)) == 0
}

func (s *removalStore) of(id meta.PartitionID) []*removal {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.byPartition[id])
}

func (s *removalStore) newest(id meta.PartitionID) (at types.Millis) {
	if list := s.of(id); len(list) > 0 {
		at = list[len(list)-1].at
	}
	return at
}

// all returns the removals, oldest first.
func (s *removalStore) all() (list []*removal) {
	s.mu.Lock()
	for _, some := range s.byPartition {
		list = append(list, some...)
	}
	s.mu.Unlock()
	slices.SortFunc(list, func(a, b *removal) int { return cmp.Or(cmp.Compare(a.dated, b.dated), cmp.Compare(a.at, b.at)) })
	return list
}

func (s *removalStore) usage(logDir string) usage {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.used[filepath.Clean(logDir)]
}
