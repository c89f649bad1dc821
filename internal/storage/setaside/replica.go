package setaside

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// Replica is one log of a copy.
type Replica struct {
	Partition int32 `json:"partition"`
	history.Extent
	// SourceStart is the source's last known log start, or -1.
	SourceStart types.Offset `json:"sourceStart"`
}

// storedReplica is the content of a replica's file.
type storedReplica struct {
	Replica
	Epochs   []epoch.Entry     `json:"epochs"`
	Segments []log.SegmentFile `json:"segments"`
}

func (r *storedReplica) fork(dir string) *log.PastFork {
	fork := &log.PastFork{Start: r.Start, End: r.End, Epochs: r.Epochs}
	for _, s := range r.Segments {
		fork.Parts = append(fork.Parts, log.PastSegment{Dir: dir, SegmentFile: s})
	}
	return fork
}

// replicaName differs for a log that has grown since an earlier attempt, so that a finished directory never changes.
func replicaName(partition int32, end types.Offset) string {
	return fmt.Sprintf("%d-%d", partition, end)
}

// Pending is a replica whose segments have been linked but not synced.
type Pending struct {
	store   *Store
	topic   *Topic
	logDir  string
	replica storedReplica
	// dir is empty if an earlier attempt has finished the replica.
	dir string
}

// Link links a log's segments into its topic's copy. The caller owns the log, and then calls Finish. attempt must
// differ from that of any concurrent call.
func (s *Store) Link(t *Topic, l *log.Log, sourceStart types.Offset, attempt string) (*Pending, error) {
	if segments := l.Version().Segments; len(segments) > 0 && segments[len(segments)-1].Active {
		if err := l.Roll(); err != nil { // a linked file is never written
			return nil, err
		}
	}
	p := &Pending{store: s, topic: t, logDir: filepath.Dir(l.Dir()), replica: describe(l)}
	p.replica.SourceStart = sourceStart
	if _, err := s.fs.Stat(p.finalDir()); !errors.Is(err, fs.ErrNotExist) {
		return p, err
	}
	p.dir = p.finalDir() + "." + attempt + vfs.TempSuffix
	if err := p.replica.fork(l.Dir()).Link(s.fs, p.dir); err != nil {
		return nil, errors.Join(err, s.fs.RemoveAll(p.dir))
	}
	return p, nil
}

func describe(l *log.Log) storedReplica {
	view, version := l.View(), l.Version()
	r := storedReplica{Epochs: view.History.Entries(), Replica: Replica{
		Partition: l.TopicPartition().Partition,
		Extent: history.Extent{
			Start: view.LogStart, High: view.LogEnd, End: view.LogEnd, LastEpoch: types.NoLeaderEpoch,
			Transactional: version.Transactional, Unchecked: l.Unchecked(),
			Compacted: version.Cleaned > 0, Cleaned: version.Cleaned,
		},
	}}
	if n := len(r.Epochs); n > 0 {
		r.LastEpoch = r.Epochs[n-1].Epoch
	}
	for _, segment := range version.Segments {
		if segment.End > view.LogStart {
			r.Segments = append(r.Segments, segment)
			r.Bytes += segment.Size
		}
	}
	return r
}

// Extent describes the linked log.
func (p *Pending) Extent() history.Extent { return p.replica.Extent }

func (p *Pending) finalDir() string {
	return filepath.Join(p.store.copyDir(p.logDir, p.topic), replicaName(p.replica.Partition, p.replica.End))
}

// Finish makes the replica and its topic durable, and reads them back.
func (p *Pending) Finish() error {
	fsys, parent := p.store.fs, p.store.copyDir(p.logDir, p.topic)
	if p.dir != "" {
		if err := p.publish(); err != nil {
			return errors.Join(err, fsys.RemoveAll(p.dir))
		}
	}
	if err := p.writeTopic(filepath.Join(parent, topicFile)); err != nil {
		return err
	}
	for dir := parent; dir != filepath.Dir(p.logDir); dir = filepath.Dir(dir) {
		if err := fsys.SyncDir(dir); err != nil {
			return err
		}
	}
	_, err := p.store.readReplica(p.finalDir())
	return errors.Join(err, p.store.readJSON(filepath.Join(parent, topicFile), new(Topic)))
}

func (p *Pending) writeTopic(name string) error {
	p.store.writingTopic.Lock()
	defer p.store.writingTopic.Unlock()
	if p.store.readJSON(name, new(Topic)) == nil {
		return nil
	}
	return vfs.WriteJSON(p.store.fs, name, p.topic)
}

func (p *Pending) publish() error {
	fsys := p.store.fs
	files, err := p.store.paths(p.dir)
	if err != nil {
		return err
	}
	for _, file := range files {
		if err := vfs.SyncFile(fsys, file); err != nil {
			return err
		}
	}
	if err := vfs.WriteJSON(fsys, filepath.Join(p.dir, replicaFile), p.replica); err != nil {
		return err
	}
	return fsys.Rename(p.dir, p.finalDir())
}

// readReplica fails unless the directory has all of the replica's segments.
func (s *Store) readReplica(dir string) (r storedReplica, err error) {
	if err := s.readJSON(filepath.Join(dir, replicaFile), &r); err != nil {
		return r, err
	}
	for _, segment := range r.Segments {
		name := filepath.Join(dir, log.FileName(segment.Base, ".log"))
		info, err := s.fs.Stat(name)
		if err != nil {
			return r, err
		}
		if info.Size < segment.Size {
			return r, fmt.Errorf("%s has %d of its %d bytes", name, info.Size, segment.Size)
		}
	}
	return r, nil
}

func (s *Store) replicas(copyDir string) (list []Replica, faults error) {
	dirs, faults := s.paths(copyDir)
	for _, dir := range dirs {
		if strings.Contains(filepath.Base(dir), ".") { // the topic's file, or an unfinished attempt
			continue
		}
		r, err := s.readReplica(dir)
		if err == nil {
			list = append(list, r.Replica)
		}
		faults = errors.Join(faults, err)
	}
	return list, faults
}

// Source creates forks from some copies.
type Source struct {
	store   *Store
	entries []entry
}

// Source returns the source for forks of the copies with the given keys.
func (s *Store) Source(mirror string, keys []Key) *Source {
	entries, _, _ := s.entries(mirror, Filter{Keys: keys}) // a fork reports what is missing
	return &Source{s, entries}
}

// Fork returns the log directory for a fork of a whole replica from start on, and the function that creates it there.
func (s *Source) Fork(
	_ context.Context, id meta.PartitionID, start, end types.Offset,
) (logDir string, create func(log.Fork) (log.Marked, error), err error) {
	err = history.ErrNotHeld
	for _, e := range s.entries {
		if e.ID != id.Topic {
			continue
		}
		dir := filepath.Join(e.dir, replicaName(id.Number, end))
		r, errRead := s.store.readReplica(dir)
		if errRead != nil {
			err = errRead
			continue
		}
		fork := r.fork(dir)
		fork.Start = max(start, r.Start)
		fork.Parts = slices.DeleteFunc(fork.Parts, func(p log.PastSegment) bool { return p.End <= fork.Start })
		return logDirOf(e), func(f log.Fork) (log.Marked, error) {
			if err := fork.Link(s.store.fs, f.Dir); err != nil {
				return log.Marked{}, err
			}
			return fork.Finish(s.store.fs, f)
		}, nil
	}
	return "", nil, err
}

// logDirOf is the inverse of copyDir.
func logDirOf(e entry) string { return filepath.Join(e.dir, "..", "..", "..", "..") }
