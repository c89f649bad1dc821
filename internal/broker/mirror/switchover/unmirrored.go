package switchover

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/adoption"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/verdict"
	"tidemark/internal/source"
)

// unmirroredShown bounds the partitions that a warning names.
const unmirroredShown = 10

// findUnmirrored returns the source's partitions that the mirror selects but no mirror has copied: those of a
// topic that it has not found yet or cannot create, and those that a failback rejected.
func (s *sides) findUnmirrored(image *meta.Image, md *source.Metadata) (names []string) {
	filter, mirrors := s.link.Filter(), []*meta.MirrorRecord{s.link.Record()}
	for m := range image.Mirrors() {
		if m.Record.SourceClusterID == mirrors[0].SourceClusterID {
			mirrors = append(mirrors, m.Record)
		}
	}
	for _, t := range md.Topics {
		here, exists := image.TopicByName(t.Name)
		if t.Internal || !filter.Topic(t.Name) || !exists && filter.LeavesOut(md, t.Name) {
			continue
		}
		for n := range int32(len(t.Partitions)) {
			var rec *meta.PartitionRecord
			if exists {
				rec, _ = image.Partition(here.ID, n)
			}
			if !slices.ContainsFunc(mirrors, func(m *meta.MirrorRecord) bool { return adoption.IsCopy(m, rec) }) {
				names = append(names, fmt.Sprintf("%s-%d", t.Name, n))
			}
		}
	}
	slices.Sort(names)
	return names
}

// unmirroredWarning reports the partitions that the switchover leaves at the source.
func (s *sides) unmirroredWarning() []string {
	if len(s.unmirrored) == 0 {
		return nil
	}
	names := strings.Join(s.unmirrored[:min(len(s.unmirrored), unmirroredShown)], ", ")
	if len(s.unmirrored) > unmirroredShown {
		names += ", …"
	}
	return []string{fmt.Sprintf("NOT_SWITCHED: the switchover skips %s that the mirror selects but has not copied (%s). Their records are only at the source.",
		verdict.Count(len(s.unmirrored), "partition"), names)}
}
