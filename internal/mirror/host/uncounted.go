package host

import (
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/source"
)

// NeverMirrored returns the topics in a mirror's scope that the source has created, recreated or grown without this
// cluster following. No comparison of log ends covers their records. md must list all topics.
func NeverMirrored(image *meta.Image, rec *meta.MirrorRecord, filter *mirrorconfig.Filter, md *source.Metadata) (names []string) {
	for _, at := range md.Topics {
		isInScope := filter.Topic(at.Name) && !filter.LeavesOut(md, at.Name)
		isBeingReturned := rec.Return.Topic(at.Name) != nil && !rec.Return.Committed()
		if !isInScope || at.Code != 0 || rec.HasDeleted(at.ID) || isBeingReturned {
			continue
		}
		local, exists := image.TopicByName(at.Name)
		if !exists || !IsSourceTopic(image, meta.PartitionID{Topic: local.ID, Number: int32(len(at.Partitions) - 1)}, at.ID) {
			names = append(names, at.Name)
		}
	}
	slices.Sort(names)
	return names
}
