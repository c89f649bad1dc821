package logdir

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/log"
	"tidemark/internal/vfs"
)

// newerLog finds a partition of this log dir whose history knows a later leader epoch than
// its record: then the metadata is older than the folder, whatever was noted beside it
// (R19). Elections write the history before the leader serves (R3) and records carry it to
// followers, so that it knows what came since the last note. A file that can't be read, or
// is another topic's, proves nothing.
func (d *Dir) newerLog(image *meta.Image) (why string, found bool) {
	names := slices.Sorted(maps.Keys(d.found))
	reasons := make([]string, len(names))
	_ = vfs.Each(d.FS, len(names), func(i int) error { // nothing fails
		reasons[i] = d.whyNewer(image, names[i])
		return nil
	})
	why = cmp.Or(reasons...)
	return why, why != ""
}

// whyNewer describes a partition directory whose leader epoch is above the metadata's, and is empty for any other.
func (d *Dir) whyNewer(image *meta.Image, name string) string {
	tp, ok := ParsePartitionDir(name)
	if !ok {
		return ""
	}
	t, ok := image.TopicByName(tp.Topic)
	if !ok {
		return ""
	}
	r, _ := image.Partition(t.ID, tp.Partition)
	if r == nil || r.Restored {
		return "" // restored metadata is expected to be older
	}
	if last, ok := d.lastEpoch(name, t.ID); ok && last > r.LeaderEpoch {
		return fmt.Sprintf("the log of %s has leader epoch %d, but the metadata has %d", tp, last, r.LeaderEpoch)
	}
	return ""
}

// lastEpoch is the last one of a folder's epoch history, if the folder is of that topic.
func (d *Dir) lastEpoch(name string, id types.TopicID) (types.LeaderEpoch, bool) {
	path := filepath.Join(d.Path, name)
	text, err := d.Journal.Read(d.FS, path, epoch.CheckpointFile)
	if err != nil {
		return 0, false
	}
	entries, err := epoch.ParseCheckpoint(text)
	if err != nil || len(entries) == 0 {
		return 0, false
	}
	text, err = vfs.ReadFile(d.FS, filepath.Join(path, log.PartitionMetadataFile), 512)
	if err != nil {
		return 0, false
	}
	of, err := log.ParsePartitionMetadata(text)
	return entries[len(entries)-1].Epoch, err == nil && of == id
}
