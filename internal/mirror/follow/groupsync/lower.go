package groupsync

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
)

// holdFor resumes the sync if the failover that asked for a hold does not take place.
const holdFor = time.Minute

// hold keeps polled offsets from replacing those that a failover sets back.
type hold struct {
	topics []string // empty for all
	until  time.Time
	// image has the generations that the hold is about, so that it outlasts neither a rollback nor a topic.
	image *meta.Image
}

// Hold stops copying the offsets on some topics, or on all, until they are promoted. A write that is under way has
// offsets that LastRead covers, and AwaitWrites waits for it.
func (g *Syncer) Hold(ctx context.Context, topics []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.holds = slices.DeleteFunc(g.holds, func(h hold) bool { return slices.Equal(h.topics, topics) })
	g.holds = append(g.holds, hold{topics: topics, until: clock.Now(ctx).Add(holdFor), image: g.link.Node.Image()})
}

// Release ends a Hold.
func (g *Syncer) Release(topics []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.holds = slices.DeleteFunc(g.holds, func(h hold) bool { return slices.Equal(h.topics, topics) })
}

// AwaitWrites waits for the write of polled offsets that is under way.
func (g *Syncer) AwaitWrites(ctx context.Context) error {
	unlock, err := g.lockWrites(ctx)
	if err == nil {
		unlock()
	}
	return err
}

// isHeld reports whether a hold covers one of a group's offsets. The caller has locked the writes.
func (g *Syncer) isHeld(ctx context.Context, offsets groupOffsets) bool {
	if g.finalSyncs.Load() > 0 { // a later failover or a switchover decides for itself
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.holds = slices.DeleteFunc(g.holds, func(h hold) bool { return h.until.Before(clock.Now(ctx)) })
	for _, h := range g.holds {
		for tp := range offsets {
			current, isCopied := generationOf(g.link.Node.Image(), tp)
			held, wasCopied := generationOf(h.image, tp)
			if host.Selects(h.topics, tp.Topic) && isCopied && wasCopied && current == held {
				return true
			}
		}
	}
	return false
}

// generation identifies one copy of a partition.
type generation struct {
	start   string
	created meta.Revision
}

func generationOf(image *meta.Image, tp types.TopicPartition) (_ generation, isCopied bool) {
	if _, rec := host.PartitionByName(image, tp); rec != nil && rec.IsMirror() {
		topic, _ := image.TopicByName(tp.Topic)
		return generation{rec.Mirror.StartID, topic.CreateRevision}, true
	}
	return generation{}, false
}

// SetBack writes the offsets of one group that this node coordinates, after a Hold, and has its members join again.
// It leaves promoted partitions alone.
func (g *Syncer) SetBack(ctx context.Context, name string, changes []setback.Change) error {
	stored, _, err := g.link.Groups.Positions(ctx, name)
	if err != nil {
		return err
	}
	changes = slices.DeleteFunc(slices.Clone(changes), func(c setback.Change) bool {
		_, isCopied := generationOf(g.link.Node.Image(), c.TopicPartition)
		return !isCopied
	})
	list := make([]coordinator.OffsetAndMeta, len(changes))
	for i, c := range changes {
		list[i] = coordinator.OffsetAndMeta{
			TopicPartition: c.TopicPartition, Offset: c.To, LeaderEpoch: types.NoLeaderEpoch, Metadata: c.Metadata,
		}
		// The failover of other topics may have set it back further. The write still drops an offset that waits.
		if o, exists := stored[c.TopicPartition]; exists && o.Offset >= 0 && o.Offset < min(c.From, c.To) {
			list[i], changes[i].To = o, o.Offset
		}
	}
	if err := g.link.Groups.RestoreOffsets(ctx, name, list); err != nil {
		return err
	}
	g.note(name, func(s *syncedGroup) {
		s.lowerings++
		s.written, s.pending = false, maps.Clone(s.pending) // List reads the old map without the lock
		for _, c := range changes {
			delete(s.pending, c.TopicPartition)
		}
	})
	for _, c := range changes {
		if c.To >= c.From {
			continue
		}
		g.link.Emit(status.Event{
			At: g.link.Node.Now(), Mirror: g.link.Name, Kind: eventlog.GroupClamped, Group: name,
			Topic: c.Topic, Partition: c.Partition, From: c.To, To: c.From,
			Message: fmt.Sprintf("group %s was at offset %d of %s; what it had written by then may not "+
				"have been mirrored, so its committed offset is %d", name, c.From, c.TopicPartition, c.To),
		})
	}
	return nil
}
