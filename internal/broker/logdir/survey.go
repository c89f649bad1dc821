package logdir

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
	"tidemark/internal/vfs"
)

// surveyAhead is the number of directories from which reading them delays a start noticeably.
const surveyAhead = 1024

// survey is what a start needs to know about every partition directory before it opens a log.
// Each part is read once, when it is first needed.
type survey struct {
	lastEpochs  func() map[string]types.LeaderEpoch
	lastWritten func() map[string]int64
	ahead       sync.WaitGroup
}

func (d *Dir) beginSurvey() {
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
		})
	}
}

// readEach calls read with the path of each partition directory, and returns the results by name.
func readEach[T any](d *Dir, read func(path string) T) map[string]T {
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(d.found)), func(name string) bool {
		_, ok := ParsePartitionDir(name)
		return !ok
	})
	values := make([]T, len(names))
	_ = vfs.Each(d.FS, len(names), func(i int) error { // nothing fails
		values[i] = read(filepath.Join(d.Path, names[i]))
		return nil
	})
	byName := make(map[string]T, len(names))
	for i, name := range names {
		byName[name] = values[i]
	}
	return byName
}

// readLastEpoch returns NoLeaderEpoch for an epoch history that is empty or unreadable.
func (d *Dir) readLastEpoch(path string) types.LeaderEpoch {
	text, err := d.Journal.Read(d.FS, path, epoch.CheckpointFile)
	if err != nil {
		return types.NoLeaderEpoch
	}
	entries, err := epoch.ParseCheckpoint(text)
	if err != nil || len(entries) == 0 {
		return types.NoLeaderEpoch
	}
	return entries[len(entries)-1].Epoch
}

func (d *Dir) readLastWritten(path string) int64 {
	names, _ := d.FS.List(path) // opening the log reports an error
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

// Holds reports whether the partition's directory was here at startup.
func (d *Dir) Holds(tp types.TopicPartition) bool { return d.found[tp.String()] }

// LastWritten returns when a partition's last segment was modified before this start, in Unix
// nanoseconds, or 0 if that is unknown. It may be called until EndRecovery.
func (d *Dir) LastWritten(tp types.TopicPartition) int64 { return d.survey.lastWritten()[tp.String()] }

// endSurvey frees the survey's memory.
func (d *Dir) endSurvey() {
	d.survey.ahead.Wait()
	d.survey.lastEpochs, d.survey.lastWritten = nil, nil
}
