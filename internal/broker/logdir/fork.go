package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// forkSuffix ends the names of folders that a drill made of a mirror's logs, until
// the metadata has their topics: <topic id>-<partition>.fork, in the log dir of the
// log that they were made from. docs/internals/format/fork.md.
const forkSuffix = ".fork"

func forkFolder(id meta.PartitionID) string {
	return fmt.Sprintf("%s-%d%s", id.Topic, id.Number, forkSuffix)
}

// parseForkFolder is the inverse of forkFolder.
func parseForkFolder(name string) (meta.PartitionID, bool) {
	rest, ok := strings.CutSuffix(name, forkSuffix)
	i := strings.LastIndexByte(rest, '-')
	if !ok || i < 0 {
		return meta.PartitionID{}, false
	}
	topic, err := types.ParseTopicID(rest[:i])
	n, fault := strconv.ParseInt(rest[i+1:], 10, 32)
	id := meta.PartitionID{Topic: topic, Number: int32(n)}
	return id, err == nil && fault == nil && forkFolder(id) == name
}

// forkSet are the forks in one log dir that wait for their topics.
type forkSet struct {
	mu sync.Mutex // guards the following

	waiting map[meta.PartitionID]waitingFork
	// spent are the forks that waited here and don't any more, with their drill's run
	// until that is gone: none of them is made once more.
	spent map[meta.PartitionID]meta.DrillMark
}

// waitingFork is one of them.
type waitingFork struct {
	tp  types.TopicPartition // its name in a topic to come; empty for one found at the start
	run meta.DrillMark       // whose it is
	// made: it is complete. While it isn't, whoever makes it removes it.
	made   bool
	making *ForkResult // nil of one found at the start
}

// ForkResult is the outcome of creating a fork. Its other fields are valid once Done is closed.
type ForkResult struct {
	Done           chan struct{}
	Linked, Copied int64 // bytes
	Err            error
}

func (s *forkSet) put(id meta.PartitionID, w waitingFork) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.putLocked(id, w)
}

func (s *forkSet) putLocked(id meta.PartitionID, w waitingFork) {
	if s.waiting == nil {
		s.waiting = make(map[meta.PartitionID]waitingFork)
	}
	s.waiting[id] = w
}

func (s *forkSet) has(id meta.PartitionID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, ok := s.waiting[id]
	return ok
}

// take gives a fork to the caller alone.
func (s *forkSet) take(id meta.PartitionID) (waitingFork, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	w, ok := s.waiting[id]
	if !ok {
		return w, false
	}
	delete(s.waiting, id)
	if s.spent == nil {
		s.spent = make(map[meta.PartitionID]meta.DrillMark)
	}
	s.spent[id] = w.run
	return w, true
}

// finish notes that a fork is made.
func (s *forkSet) finish(id meta.PartitionID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w, ok := s.waiting[id]; ok {
		w.made = true
		s.waiting[id] = w
	}
}

// ended lists the forks that are made and will be no partition's: their drill isn't
// being made any more, and wants says that none of its topics is theirs. Of drills that
// are gone nothing more is remembered: a request for one is refused by its state.
func (s *forkSet) ended(image *meta.Image, wants func(meta.PartitionID) bool) []meta.PartitionID {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []meta.PartitionID
	for id, w := range s.waiting {
		if w.made && image.DrillState(&w.run) != meta.DrillMaking && !wants(id) {
			list = append(list, id)
		}
	}
	maps.DeleteFunc(s.spent, func(_ meta.PartitionID, run meta.DrillMark) bool {
		return run.Run != "" && image.DrillState(&run) == ""
	})
	return list
}

// SyncForks syncs the directories that hold forks: the forks' names, and what the checkpoint files
// say of them, are durable once it has returned.
func (s *Set) SyncForks() error {
	for _, d := range s.dirs {
		d.forks.mu.Lock()
		any := len(d.forks.waiting) > 0
		d.forks.mu.Unlock()
		if !any {
			continue
		}
		if err := errors.Join(d.FS.SyncDir(d.Path), d.Checkpoints.Write()); err != nil {
			if vfs.IsDiskFault(err) {
				d.Fail(fmt.Errorf("%w: %w", log.ErrOffline, err))
			}
			return err
		}
	}
	return nil
}

// DropFork removes a fork that waits for its topic.
func (s *Set) DropFork(d *Dir, id meta.PartitionID) {
	w, ok := d.forks.take(id)
	if !ok {
		return
	}
	if w.tp.Topic != "" {
		d.Checkpoints.Forget(w.tp)
	}
	s.RemoveLater(d, filepath.Join(d.Path, forkFolder(id)), 0)
}

// DropEndedForks removes the forks of drills that came to nothing.
func (s *Set) DropEndedForks(image *meta.Image) {
	wants := func(id meta.PartitionID) bool {
		rec, _ := image.Partition(id.Topic, id.Number)
		return s.isReplica(rec)
	}
	for _, d := range s.dirs {
		for _, id := range d.forks.ended(image, wants) {
			s.o.Logger.Warn("removing the fork of a failed drill", "folder", filepath.Join(d.Path, forkFolder(id)))
			s.DropFork(d, id)
		}
	}
}

// TakeFork gives a partition the folder that a drill made for it, before its log is
// opened. What an older topic of its name left there is set aside.
func (d *Dir) TakeFork(id meta.PartitionID, tp types.TopicPartition) error {
	if !d.forks.has(id) {
		return nil
	}
	final := filepath.Join(d.Path, tp.String())
	if _, err := d.FS.Stat(final); err == nil {
		if _, err := d.setAside(tp.String(), deleteSuffix); err != nil {
			return err
		}
	}
	err := d.Journal.Release(final)
	if err == nil {
		err = d.FS.Rename(filepath.Join(d.Path, forkFolder(id)), final)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		err = d.FS.SyncDir(d.Path) // the journal will refer to the new name
	}
	if err != nil {
		if vfs.IsDiskFault(err) {
			err = fmt.Errorf("%w: %w", log.ErrOffline, err)
		}
		return err
	}
	d.forks.take(id)
	return nil
}

// clearFork removes a fork that was found at the start and whose topic never came.
func (s *Set) clearFork(image *meta.Image, d *Dir, name string) {
	id, ok := parseForkFolder(name)
	if !ok {
		return
	}
	if rec, _ := image.Partition(id.Topic, id.Number); rec != nil && s.isReplica(rec) {
		return // it becomes the partition's when its log is opened
	}
	d.forks.take(id)
	s.o.Logger.Warn("removing the fork of a failed drill", "folder", filepath.Join(d.Path, name))
	s.RemoveLater(d, filepath.Join(d.Path, name), 0)
}

// ForkPath returns where a fork is kept until its topic exists.
func (d *Dir) ForkPath(id meta.PartitionID) string { return filepath.Join(d.Path, forkFolder(id)) }

// ClaimFork returns the result shared by all requests for a fork. The first caller must
// create the fork, fill in the result and close its Done channel; the others wait for that.
func (d *Dir) ClaimFork(id meta.PartitionID, tp types.TopicPartition, run meta.DrillMark) (result *ForkResult, first bool, err error) {
	s := &d.forks
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, over := s.spent[id]; over {
		return nil, false, errors.New("this fork already exists or was cancelled")
	}
	if earlier, ok := s.waiting[id]; ok {
		if earlier.making == nil {
			return nil, false, errors.New("this fork was started before the broker restarted")
		}
		return earlier.making, false, nil
	}
	result = &ForkResult{Done: make(chan struct{})}
	s.putLocked(id, waitingFork{tp: tp, run: run, making: result})
	return result, true, nil
}

// FinishFork marks a claimed fork as complete.
func (d *Dir) FinishFork(id meta.PartitionID) { d.forks.finish(id) }

// CancelFork gives up a claimed fork that has no files yet.
func (d *Dir) CancelFork(id meta.PartitionID) { d.forks.take(id) }
