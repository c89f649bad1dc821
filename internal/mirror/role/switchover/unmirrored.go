package switchover

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/protocol/source"
)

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

// refreshUnmirrored finds the topics and partitions that were created at the source during the drain.
func (s *sides) refreshUnmirrored(ctx context.Context) error {
	client, err := s.link.Source()
	if err != nil {
		return err
	}
	md, err := client.Metadata(ctx, nil)
	if err != nil {
		return fmt.Errorf("cannot list the source's topics: %w", err)
	}
	s.unmirrored = s.findUnmirrored(s.svc.env.Node.Image(), md)
	return nil
}
