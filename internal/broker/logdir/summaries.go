package logdir

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// Summaries are the digests that this process has taken of a directory's quiet logs, for the next start.
// They are safe for concurrent use, apart from WriteSummaries.
type Summaries struct {
	mu      sync.Mutex // guards the following
	digests map[types.TopicPartition]int64
	changed bool

	content []byte // of log.SummaryFile
}

// Put replaces a partition's digest.
func (s *Summaries) Put(tp types.TopicPartition, digest int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.digests == nil {
		s.digests = map[types.TopicPartition]int64{}
	}
	s.digests[tp] = digest
	s.changed = true
}

// Forget drops a partition's digest.
func (s *Summaries) Forget(tp types.TopicPartition) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.digests[tp]; known {
		delete(s.digests, tp)
		s.changed = true
	}
}

// takeChanged returns the file's lines, unless they are those of the last call.
func (s *Summaries) takeChanged() (lines []log.CheckpointLine, changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.changed {
		return nil, false
	}
	s.changed = false
	for tp, digest := range s.digests {
		lines = append(lines, log.CheckpointLine{TopicPartition: tp, Offset: types.Offset(digest)})
	}
	return lines, true
}

func (d *Dir) writeSummaries() error {
	s := &d.Summaries
	lines, changed := s.takeChanged()
	if !changed {
		return nil
	}
	content := log.FormatOffsets(lines)
	if bytes.Equal(content, s.content) {
		return nil
	}
	if err := vfs.WriteAtomic(d.FS, filepath.Join(d.Path, log.SummaryFile), content); err != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.changed = true
		return err
	}
	s.content = content
	return nil
}

// WriteSummaries stores the digests of each directory in place of those of the last process.
func (s *Set) WriteSummaries() {
	for _, d := range s.dirs {
		if d.Failure() == nil {
			s.wroteIn(d, d.writeSummaries(), "cannot store the summaries of quiet logs: the disk is full")
		}
	}
}

// readSummaries returns the last process's digests by partition directory.
func (d *Dir) readSummaries(l *slog.Logger) map[string]int64 {
	if !d.found[log.SummaryFile] {
		return nil
	}
	d.Summaries.changed = true // the first write drops the lines that this process does not confirm
	content, err := vfs.ReadFile(d.FS, filepath.Join(d.Path, log.SummaryFile), 1<<30)
	var lines []log.CheckpointLine
	if err == nil {
		lines, err = log.ParseOffsets(content)
	}
	if err != nil {
		l.Warn("cannot read the summaries of quiet logs: a failover waits until all logs are open", "dir", d.Path, "err", err)
		return nil
	}
	d.Summaries.content = content
	digests := make(map[string]int64, len(lines))
	for _, line := range lines {
		digests[line.TopicPartition.String()] = int64(line.Offset)
	}
	return digests
}

// readFingerprint returns nil for a directory without a digest. Opening the log reports an error.
func (d *Dir) readFingerprint(path string, keep *log.Preread) *log.Fingerprint {
	if _, stored := d.survey.digests[filepath.Base(path)]; !stored {
		return nil
	}
	names, _ := d.FS.List(path)
	f := log.TakeFingerprint(d.FS, path, names)
	if f != nil {
		keep.Names = names
		keep.Timelines, _ = d.Journal.Read(d.FS, path, log.TimelineFile)
	}
	return f
}

// Summary returns that of a log which has not changed since its digest was taken. Call it before any log is opened.
func (d *Dir) Summary(id meta.PartitionID, tp types.TopicPartition) (log.Summary, bool) {
	if len(d.survey.digests) == 0 || !d.trusts.Load() || d.forks.has(id) {
		return log.Summary{}, false
	}
	name := tp.String()
	f := d.survey.fingerprints()[name]
	if f == nil {
		return log.Summary{}, false
	}
	return f.Summary(id.Topic, d.Checkpoints.Get(tp), d.survey.digests[name])
}
