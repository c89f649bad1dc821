package groupsync

import (
	"context"
	"fmt"
	"slices"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// The source can lose offsets only if its offsets topic is replaced or elects a leader. Without either, they were deleted.

// describeOffsetsEvery is how long after an election the deletion of most groups can still look like a loss.
const describeOffsetsEvery types.Millis = 10_000

// undescribedPause is added if the source does not show the topic.
const undescribedPause types.Millis = 600_000

// offsetsTopic is what the source's offsets topic was last seen as.
type offsetsTopic struct {
	// leaders has its id and leader epochs. It is empty if they are not all known.
	leaders string
	// since is when leaders was first seen, and dueAt when it is to be described again.
	since, dueAt types.Millis
}

// watchOffsetsTopic describes the topic if that is due.
func (g *Syncer) watchOffsetsTopic(ctx context.Context) {
	g.mu.Lock()
	last := g.offsetsTopic
	g.mu.Unlock()
	if g.link.Node.Now() >= last.dueAt {
		g.describeOffsetsTopic(ctx)
	}
}

func (g *Syncer) describeOffsetsTopic(ctx context.Context) offsetsTopic {
	md, err := g.link.Client.Metadata(ctx, []string{core.OffsetsTopic})
	next := offsetsTopic{dueAt: g.link.Node.Now() + describeOffsetsEvery}
	if err == nil && len(md.Topics) == 1 {
		next.leaders = leadersOf(&md.Topics[0])
	}
	if err == nil && next.leaders == "" { // each denial is a line in the source's audit log
		next.dueAt += undescribedPause
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	next.since = g.link.Node.Now()
	if next.leaders == g.offsetsTopic.leaders {
		next.since = g.offsetsTopic.since
	}
	g.offsetsTopic = next
	return next
}

func leadersOf(t *source.Topic) string {
	epochs := make([]types.LeaderEpoch, len(t.Partitions))
	for i, p := range t.Partitions {
		epochs[i] = p.LeaderEpoch
	}
	if t.Code != source.CodeNone || t.ID.IsZero() || slices.Contains(epochs, types.NoLeaderEpoch) {
		return ""
	}
	return fmt.Sprint(t.ID, epochs)
}

// wereDeleted reports whether the source's offsets topic has been the same since it last had the missing offsets.
func (g *Syncer) wereDeleted(ctx context.Context, missing map[string]missingOffsets) bool {
	now := g.describeOffsetsTopic(ctx)
	for _, m := range missing {
		if m.share { // Kafka stores its start offsets in another topic
			return false
		}
		for _, seenAt := range m.seenAt {
			if seenAt < now.since {
				return false
			}
		}
	}
	return now.leaders != ""
}
