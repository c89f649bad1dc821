package groupsync

import (
	"context"
	"errors"
	"maps"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/protocol/wire"
)

// A group's coordinator here may have died before it could delete what the source has deleted. The other nodes therefore
// remember a deletion, and carry it out if they become the coordinator.

// leftDeletionMs outlasts the replacement of a coordinator.
const leftDeletionMs types.Millis = 5 * 60_000

// leftDeletion has, for each deleted offset of a group, when the source last had it.
type leftDeletion struct {
	seenAt map[types.TopicPartition]types.Millis
	until  types.Millis
}

func (g *Syncer) leaveToCoordinator(name string, deleted groupOffsets, seenAt map[types.TopicPartition]types.Millis) {
	next := leftDeletion{seenAt: map[types.TopicPartition]types.Millis{}, until: g.link.Node.Now() + leftDeletionMs}
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.Copy(next.seenAt, g.left[name].seenAt)
	for tp := range deleted {
		next.seenAt[tp] = seenAt[tp]
	}
	g.left[name] = next
}

// repeatLeftDeletions offers them to this node's coordinator again. It asks nothing of the source.
func (r *groupRound) repeatLeftDeletions(ctx context.Context) {
	r.mu.Lock()
	left := maps.Clone(r.left)
	r.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(left)) {
		err := r.deleteOffsets(ctx, name, r.stillDeleted(name, left[name]))
		isElsewhere := errors.Is(err, wire.ErrNotCoordinator)
		if err != nil && !isElsewhere {
			r.failDeletion(name, err)
		}
		r.mu.Lock()
		until := r.left[name].until
		if until == left[name].until && (err == nil || isElsewhere && r.link.Node.Now() > until) {
			delete(r.left, name)
		}
		r.mu.Unlock()
	}
}

// stillDeleted leaves out the offsets that the source has again, and those that a failover or a restore has made this cluster's own.
func (r *groupRound) stillDeleted(name string, left leftDeletion) groupOffsets {
	offsets := groupOffsets{}
	for tp, seenAt := range left.seenAt {
		if r.Dropped(name, tp) && !r.isPinned(name, tp) && r.isMirroredSince(tp, seenAt) {
			offsets[tp] = source.CommittedOffset{}
		}
	}
	return offsets
}
