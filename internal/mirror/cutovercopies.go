package mirror

import (
	"context"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/role/cutovercopy"
	"tidemark/internal/mirror/status"
)

// ReleaseCutoverCopies gives up what the mirrors have copied back after a return or a restore, until ctx ends.
func (m *Mirrors) ReleaseCutoverCopies(ctx context.Context) { m.cutovers.Run(ctx) }

func (m *Mirrors) cutoverMirrorOf(name string) *cutovercopy.Mirror {
	r := m.run(name)
	if r == nil {
		return nil
	}
	return &cutovercopy.Mirror{
		Link: r.link, SuspendFetches: r.copiers.SuspendFetches, MayBeTransactional: r.history.MayBeTransactional,
		LatestOffsets: r.groups.Latest,
		SyncGroups:    func(ctx context.Context) error { return r.groups.SyncFinal(ctx, false) },
		IsInput: func(topic string) bool {
			return len(status.GroupsOn(r.history.TransactionalGroups(), []string{topic})) > 0
		},
	}
}

func (m *Mirrors) consistentPoint(ctx context.Context, name string, topics []string) (map[types.TopicPartition]types.Offset, error) {
	return m.failovers.Point(ctx, name, topics)
}
