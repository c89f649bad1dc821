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
		rest, offsets := r.stillDeleted(name, left[name]), groupOffsets{}
		for tp := range rest.seenAt {
			offsets[tp] = source.CommittedOffset{}
		}
		err := r.deleteOffsets(ctx, name, offsets)
		isElsewhere := errors.Is(err, wire.ErrNotCoordinator)
		if err != nil && !isElsewhere {
			r.failDeletion(name, err)
		}
		r.mu.Lock()
		switch {
		case r.left[name].until != rest.until: // another round has added to it
		case err == nil, isElsewhere && r.link.Node.Now() > rest.until:
			delete(r.left, name)
		default:
			r.left[name] = rest
		}
		r.mu.Unlock()
	}
}

// stillDeleted leaves out the offsets that the source has again, and those that a failover or a restore has made this cluster's own.
func (r *groupRound) stillDeleted(name string, left leftDeletion) leftDeletion {
	left.seenAt = maps.Clone(left.seenAt)
	maps.DeleteFunc(left.seenAt, func(tp types.TopicPartition, seenAt types.Millis) bool {
		return !r.Dropped(name, tp) || r.isPinned(name, tp) || !r.isMirroredSince(tp, seenAt)
	})
	return left
}
