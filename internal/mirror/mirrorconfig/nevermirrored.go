package mirrorconfig

import (
	"slices"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/protocol/source"
)

// NeverMirrored returns the listed topics in the filter that the source has created, recreated or grown without this
// cluster following. No comparison of log ends covers their records.
func (f *Filter) NeverMirrored(image *meta.Image, rec *meta.MirrorRecord, md *source.Metadata) (names []string) {
	for _, at := range md.Topics {
		isInScope := f.Topic(at.Name) && !f.LeavesOut(md, at.Name)
		isBeingReturned := rec.Return.Topic(at.Name) != nil && !rec.Return.Committed()
		if isInScope && at.Code == 0 && !rec.HasDeleted(at.ID) && !isBeingReturned && !hasCopyOfAll(image, at) {
			names = append(names, at.Name)
		}
	}
	slices.Sort(names)
	return names
}

func hasCopyOfAll(image *meta.Image, at source.Topic) bool {
	local, exists := image.TopicByName(at.Name)
	if !exists {
		return false
	}
	last, _ := image.Partition(local.ID, int32(len(at.Partitions)-1))
	return last != nil && core.SameTopic(last.Mirror, local.ID, at.ID)
}
