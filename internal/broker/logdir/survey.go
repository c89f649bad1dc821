package logdir

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// surveyAhead is the number of directories from which reading them delays a start noticeably.
const surveyAhead = 1024

// survey is what a start needs to know about every partition directory before it opens a log.
// Each part is read once, when it is first needed.
type survey struct {
	lastEpochs  func() map[string]types.LeaderEpoch
	lastWritten func() map[string]int64
	ahead       sync.WaitGroup
	// names are the partition directories, sorted. preread keeps for their logs what has been read of each.
	names   []string
	preread map[string]*log.Preread
	stopped atomic.Bool
}

func (d *Dir) beginSurvey() {
	d.survey.preread = make(map[string]*log.Preread, len(d.found))
	for name := range d.found {
		if _, ok := ParsePartitionDir(name); ok {
			d.survey.preread[name] = &log.Preread{}
		}
	}
	d.survey.names = slices.Sorted(maps.Keys(d.survey.preread))
	d.survey.lastEpochs = sync.OnceValue(func() map[string]types.LeaderEpoch { return readEach(d, d.readLastEpoch) })
	d.survey.lastWritten = sync.OnceValue(func() map[string]int64 { return readEach(d, d.readLastWritten) })
	checked := d.Checkpoints.TakeModified()
	if checked != nil { // the check after a clean shutdown has listed every directory already
		d.survey.lastWritten = func() map[string]int64 { return checked }
	}
	if len(d.found) > surveyAhead { // concurrently with the start of the metadata store
		d.survey.ahead.Go(func() {
			d.survey.lastEpochs()
			d.survey.lastWritten()
			readEach(d, d.readSmallFiles)
		})
	}
}

// readEach calls read with the path of each partition directory, and returns the results by name.
func readEach[T any](d *Dir, read func(path string, keep *log.Preread) T) map[string]T {
	names := d.survey.names
	values := make([]T, len(names))
	_ = vfs.Each(d.FS, len(names), func(i int) error { // nothing fails
		values[i] = read(filepath.Join(d.Path, names[i]), d.survey.preread[names[i]])
		return nil
	})
	byName := make(map[string]T, len(names))
	for i, name := range names {
		byName[name] = values[i]
	}
	return byName
}

// readLastEpoch returns NoLeaderEpoch for an epoch history that is empty or unreadable.
func (d *Dir) readLastEpoch(path string, keep *log.Preread) types.LeaderEpoch {
	text, err := d.Journal.Read(d.FS, path, epoch.CheckpointFile)
	if err != nil {
		return types.NoLeaderEpoch
	}
	keep.Epochs = text
	entries, err := epoch.ParseCheckpoint(text)
	if err != nil || len(entries) == 0 {
		return types.NoLeaderEpoch
	}
	return entries[len(entries)-1].Epoch
}

func (d *Dir) readLastWritten(path string, keep *log.Preread) int64 {
	names, _ := d.FS.List(path) // opening the log reports an error
	if !slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, vfs.TempSuffix) }) {
		keep.Names = names // the journal's write-back could rename a temporary file
	}
	for _, name := range slices.Backward(names) {
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		if info, err := d.FS.Stat(filepath.Join(path, name)); err == nil {
			return info.ModTime.UnixNano()
		}
	}
	return 0
}

// readSmallFiles uses the time until the metadata has been read. Opening the log reports an error.
func (d *Dir) readSmallFiles(path string, keep *log.Preread) (nothing struct{}) {
	if !d.survey.stopped.Load() {
		keep.Metadata, _ = vfs.ReadFile(d.FS, filepath.Join(path, log.PartitionMetadataFile), 512)
		keep.Timelines, _ = d.Journal.Read(d.FS, path, log.TimelineFile)
	}
	return nothing
}

// StopPrereading ends the reads that only save the logs work, because the logs are about to be opened.
func (s *Set) StopPrereading() {
	for _, d := range s.dirs {
		d.survey.stopped.Store(true)
	}
}

// Preread returns what has been read of a partition's directory, or nil. Call it before any log is opened.
func (d *Dir) Preread(id meta.PartitionID, tp types.TopicPartition) *log.Preread {
	d.survey.ahead.Wait()
	if d.forks.has(id) { // it will replace the directory
		return nil
	}
	return d.survey.preread[tp.String()]
}

// Holds reports whether the partition's directory was here at startup.
func (d *Dir) Holds(tp types.TopicPartition) bool { return d.found[tp.String()] }

// LastWritten returns when a partition's last segment was modified before this start, in Unix
// nanoseconds, or 0 if that is unknown. It may be called until EndRecovery.
func (d *Dir) LastWritten(tp types.TopicPartition) int64 { return d.survey.lastWritten()[tp.String()] }

// endSurvey frees the survey's memory.
func (d *Dir) endSurvey() {
	d.survey.stopped.Store(true)
	d.survey.ahead.Wait()
	d.survey.lastEpochs, d.survey.lastWritten, d.survey.names, d.survey.preread = nil, nil, nil, nil
}
