package logdir

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// newerLog finds a partition of this log dir whose history knows a later leader epoch than
// its record: then the metadata is older than the folder, whatever was noted beside it
// (R19). Elections write the history before the leader serves (R3) and records carry it to
// followers, so that it knows what came since the last note. A file that can't be read, or
// is another topic's, proves nothing.
func (d *Dir) newerLog(image *meta.Image) (why string, found bool) {
	epochs := d.survey.lastEpochs()
	for _, name := range slices.Sorted(maps.Keys(epochs)) {
		if why := d.whyNewer(image, name, epochs[name]); why != "" {
			return why, true
		}
	}
	return "", false
}

// whyNewer describes a partition directory whose leader epoch is above the metadata's, and is empty for any other.
func (d *Dir) whyNewer(image *meta.Image, name string, last types.LeaderEpoch) string {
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
	if last > r.LeaderEpoch && d.isOfTopic(name, t.ID) {
		return fmt.Sprintf("the log of %s has leader epoch %d, but the metadata has %d", tp, last, r.LeaderEpoch)
	}
	return ""
}

// isOfTopic reports whether a partition directory's partition.metadata names the topic.
func (d *Dir) isOfTopic(name string, id types.TopicID) bool {
	text, err := vfs.ReadFile(d.FS, filepath.Join(d.Path, name, log.PartitionMetadataFile), 512)
	if err != nil {
		return false
	}
	of, err := log.ParsePartitionMetadata(text)
	return err == nil && of == id
}
