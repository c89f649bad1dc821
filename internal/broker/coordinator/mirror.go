package coordinator

import (
	"context"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// OffsetAndMeta is one committed offset of a mirrored group, as the source has it.
type OffsetAndMeta struct {
	types.TopicPartition
	Offset      types.Offset
	LeaderEpoch types.LeaderEpoch // types.NoLeaderEpoch if the source doesn't say
	Metadata    string
	// Promotion is set for an offset that has waited until then. It does not replace a later commit.
	Promotion Cut `json:"-"`
	// DespiteMembers writes it also for a consumer group that has members here.
	DespiteMembers bool `json:"-"`
	// Deleted removes the group's offset, unless the partition has been promoted. Offset must be types.NoOffset.
	Deleted bool `json:"-"`
}

// SyncResult says what became of mirrored offsets.
type SyncResult struct {
	// HasMembers: the group has members here (or ids given to members to be)
	// and was left alone.
	HasMembers bool
	Applied    []OffsetAndMeta // written now, durable
	Unchanged  int             // held already
	// Pending offsets are beyond the local log end, or of partitions that
	// aren't here or are no mirrors any more: to be offered again, and to be
	// clamped at a failover.
	Pending []OffsetAndMeta
	// Superseded are the partitions on which the group has committed since their promotion.
	Superseded []types.TopicPartition
}

// Ends holds log end offsets by partition.
type Ends = map[types.TopicPartition]types.Offset

// SyncOffsets writes a source group's committed offsets into the group of the same name, if it has no local members.
// It writes none beyond its partition's high watermark or consistent point, and none for a promoted partition
// (invariant GroupNotAhead). reported has the leaders' high watermarks, and may be nil or old.
// It waits while the groups load. Its errors are retriable wire codes, such as NOT_COORDINATOR.
func (c *Coordinator) SyncOffsets(
	ctx context.Context, groupID string, offsets []OffsetAndMeta, reported Ends,
) (SyncResult, error) {
	return c.syncOffsets(ctx, groupID, offsets, reported, nil)
}

// SyncOffsetsWithin is SyncOffsets for partitions that no longer follow the source, and ended at final.
func (c *Coordinator) SyncOffsetsWithin(
	ctx context.Context, groupID string, offsets []OffsetAndMeta, final Ends,
) (SyncResult, error) {
	if c.wouldForget(offsets) {
		return SyncResult{}, errcode.CoordinatorLoadInProgress
	}
	return c.syncOffsets(ctx, groupID, offsets, nil, final)
}

// syncOffsets reads the partitions' state in the groups' loop, so that a later ClampAll sees what it has written.
func (c *Coordinator) syncOffsets(
	ctx context.Context, groupID string, offsets []OffsetAndMeta, reported, final Ends,
) (SyncResult, error) {
	if _, err := c.topic.Ensure(ctx); err != nil {
		return SyncResult{}, err
	}
	r, code := submit[group.MirrorOffsetsResponse](ctx, c.home(groupID), true, func(id group.RequestID) group.Event {
		return group.MirrorOffsets{Request: id, Group: groupID, Offsets: c.withLogEnds(offsets, reported, final)}
	})
	switch code = oneOf(code, r.Code); code {
	case errcode.None:
	case errcode.NonEmptyGroup:
		return SyncResult{HasMembers: true}, nil
	default:
		return SyncResult{}, code
	}
	var out SyncResult
	for i, o := range offsets {
		switch r.Results[i] {
		case group.MirrorApplied:
			out.Applied = append(out.Applied, o)
		case group.MirrorUnchanged:
			out.Unchanged++
		case group.MirrorSuperseded:
			out.Superseded = append(out.Superseded, o.TopicPartition)
		case group.MirrorPending:
			out.Pending = append(out.Pending, o)
		}
	}
	return out, nil
}

func (c *Coordinator) withLogEnds(offsets []OffsetAndMeta, reported, final Ends) []group.MirrorOffset {
	image := c.o.Image()
	all := make([]group.MirrorOffset, len(offsets))
	for i, o := range offsets {
		m := group.MirrorOffset{
			Topic: o.Topic, Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch,
			Metadata: o.Metadata, LogEnd: types.NoOffset, Promotion: o.Promotion, DespiteMembers: o.DespiteMembers,
		}
		if t, ok := image.TopicByName(o.Topic); ok {
			m.TopicID = t.Record.ID
			end, here := c.o.HighWatermark(t.Record.ID, o.Partition)
			m.Mirrored = c.isMirrored(t.Record.ID, o.Partition)
			m.Delete = o.Deleted && m.Mirrored
			if here && m.Mirrored {
				m.LogEnd = end
			}
			if end, ok := reported[o.TopicPartition]; ok && m.Mirrored { // a follower's high watermark trails its leader's
				m.LogEnd = max(m.LogEnd, end)
			}
			if point, ok := PendingCut(image, o.TopicPartition); ok {
				m.LogEnd = min(m.LogEnd, point)
			}
			if end, ok := final[o.TopicPartition]; ok {
				m.LogEnd = max(m.LogEnd, end)
			}
		}
		all[i] = m
	}
	return all
}

// PendingCut returns the offset at which a consistent failover is about to promote a partition.
func PendingCut(image *meta.Image, tp types.TopicPartition) (types.Offset, bool) {
	t, ok := image.TopicByName(tp.Topic)
	if !ok {
		return 0, false
	}
	rec, _ := image.Partition(t.ID, tp.Partition)
	if rec == nil || rec.Mirror == nil || !rec.IsMirror() {
		return 0, false
	}
	m, ok := image.Mirror(rec.Mirror.Name)
	if !ok {
		return 0, false
	}
	return mirror.CutOf(m.Record, meta.PartitionID{Topic: t.ID, Number: tp.Partition}, rec.Mirror.StartID)
}

// isMirrored reports whether the source's offsets apply to what a partition's log held a moment ago.
// They do not after a promotion, which this node's image shows before the log has records of its own.
// Nor do they while a switchover has fenced it, or during a failback that can still be rejected or abandoned.
func (c *Coordinator) isMirrored(id types.TopicID, partition int32) bool {
	rec, _ := c.o.Image().Partition(id, partition)
	return rec == nil || !rec.IsOwn() && !mirror.MayGoBack(rec)
}

// Cut says that a partition's log was cut and now ends at Offset.
type Cut = group.Cut

// Lowered is a committed offset that was taken back to a cut.
type Lowered = group.Lowered

// ClampAll lowers every committed offset above a cut to it, in all groups that this node
// coordinates, with or without members, and returns those that it changed. Call it after the
// truncation, and again after an error.
func (c *Coordinator) ClampAll(ctx context.Context, cuts []Cut) ([]Lowered, error) {
	return clamp(ctx, c.All(), cuts)
}

func clamp(ctx context.Context, loops []*loop, cuts []Cut) ([]Lowered, error) {
	var lowered []Lowered
	for _, l := range loops {
		r, code := submit[group.ClampResponse](ctx, l, true, func(id group.RequestID) group.Event {
			return group.Clamp{Request: id, Cuts: cuts}
		})
		lowered = append(lowered, r.Lowered...)
		if code = oneOf(code, r.Code); code != errcode.None {
			return lowered, code
		}
	}
	return lowered, nil
}

// Past gives what ClampAll would lower, and changes nothing.
func (c *Coordinator) Past(ctx context.Context, cuts []Cut) ([]Lowered, error) {
	at := make(map[types.TopicPartition]types.Offset, len(cuts))
	for _, cut := range cuts {
		at[cut.TopicPartition] = cut.Offset
	}
	listed, code := c.List(ctx, nil, nil)
	if code != errcode.None {
		return nil, code
	}
	var past []Lowered
	for _, l := range listed {
		entries, code := c.Offsets(ctx, l.Group)
		if code != errcode.None {
			continue // gone, or moved to another node meanwhile
		}
		for _, e := range entries {
			if to, ok := at[e.TopicPartition]; ok && e.Offset > to {
				past = append(past, Lowered{Group: l.Group, TopicPartition: e.TopicPartition, From: e.Offset, To: to, Cut: to})
			}
		}
	}
	return past, nil
}

// ListCommitted gives all committed offsets of a group, ordered by topic and partition.
func (c *Coordinator) ListCommitted(ctx context.Context, groupID string) ([]OffsetAndMeta, error) {
	entries, code := c.Offsets(ctx, groupID)
	if code != errcode.None {
		return nil, code
	}
	all := make([]OffsetAndMeta, 0, len(entries))
	for _, e := range entries {
		all = append(all, OffsetAndMeta{TopicPartition: e.TopicPartition, Offset: e.Offset, LeaderEpoch: e.LeaderEpoch, Metadata: e.Metadata})
	}
	return all, nil
}
