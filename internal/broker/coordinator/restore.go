package coordinator

import (
	"bytes"
	"context"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/types"
)

// DecodeOffset decodes a record of another cluster's offsets topic. It returns nil for
// records that are not offsets, such as group metadata.
func DecodeOffset(key, value []byte) (*group.OffsetRecord, error) {
	if !bytes.HasPrefix(key, []byte{0, 0}) && !bytes.HasPrefix(key, []byte{0, offsetKeyVersion}) {
		return nil, nil
	}
	r, err := decodeOffset(key, value)
	if err != nil {
		return nil, err
	}
	offset := r.(group.OffsetRecord)
	return &offset, nil
}

// RestoreOffsets sets a group's offsets to those of a consistent failover point, which the
// partitions' leaders are known to reach. A negative offset is deleted. The group's members
// here must join again, so that they continue from these offsets.
func (c *Coordinator) RestoreOffsets(ctx context.Context, groupID string, offsets []OffsetAndMeta) error {
	if _, err := c.topic.Ensure(ctx); err != nil {
		return err
	}
	if c.home(groupID) == nil { // every node is given every group
		return errcode.NotCoordinator
	}
	list := c.withLogEnds(offsets, nil, nil)
	for i := range list {
		list[i].LogEnd, list[i].Delete = list[i].Offset, list[i].Offset < 0
	}
	for {
		r, code := submit[group.MirrorOffsetsResponse](ctx, c.home(groupID), true, func(id group.RequestID) group.Event {
			return group.MirrorOffsets{Request: id, Group: groupID, Offsets: list, Evict: true}
		})
		code = oneOf(code, r.Code)
		if code == errcode.None {
			return nil
		}
		if code != errcode.RebalanceInProgress || clock.Sleep(ctx, evictPause) != nil {
			return code
		}
	}
}

// evictPause is the wait for a write of a group's membership.
const evictPause = 5 * time.Millisecond

// Positions returns a group's committed offsets, and whether it has members that keep a position of their own.
// It waits while the groups load.
func (c *Coordinator) Positions(ctx context.Context, groupID string) (map[types.TopicPartition]OffsetAndMeta, bool, error) {
	type positions struct {
		entries    []group.OffsetEntry
		hasMembers bool
	}
	l, found := c.home(groupID), make(chan positions, 1)
	r, code := l.ask(ctx, true, func(id group.RequestID) {
		found <- positions{l.table.Offsets(groupID), l.table.HasConsumers(groupID)}
		l.inbox.Answer(id, group.CodeResponse{Code: errcode.None})
	})
	if code == errcode.None {
		code = r.(group.CodeResponse).Code
	}
	if code != errcode.None {
		return nil, false, code
	}
	p, offsets := <-found, map[types.TopicPartition]OffsetAndMeta{}
	for _, e := range p.entries {
		offsets[e.TopicPartition] = OffsetAndMeta{
			TopicPartition: e.TopicPartition, Offset: e.Offset, LeaderEpoch: e.LeaderEpoch, Metadata: e.Metadata,
		}
	}
	return offsets, p.hasMembers, nil
}

// pointWait bounds how long a partition that cannot be promoted keeps its consumers from their other partitions.
const pointWait types.Millis = 60_000

// awaitsCutover reports whether a failover is taking a topic back to a return's cutover. Its groups have no positions meanwhile.
func (c *Coordinator) awaitsCutover(tp types.TopicPartition) bool {
	for e := range c.o.Image().Mirrors() {
		if e.Record.IsTakingBack(tp.Topic) {
			return true
		}
	}
	return false
}

// awaitsPoint reports whether a consistent failover is about to promote a partition. A member that began to read now
// could get records that are about to be truncated, and a transaction could outlast the eviction of its member.
func (c *Coordinator) awaitsPoint(tp types.TopicPartition) bool {
	image := c.o.Image()
	if _, isPending := PendingCut(image, tp); !isPending {
		return false
	}
	t, _ := image.TopicByName(tp.Topic)
	rec, _ := image.Partition(t.ID, tp.Partition)
	m, _ := image.Mirror(rec.Mirror.Name)
	return rec.Leader != types.NoBroker && c.o.Now()-m.Record.Cut.At < pointWait
}
