package coordinator

import (
	"bytes"
	"context"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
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
// partitions' leaders are known to reach. A negative offset is deleted. It fails with
// NON_EMPTY_GROUP if the group has members here.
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
	r, code := submit[group.MirrorOffsetsResponse](ctx, c.home(groupID), true, func(id group.RequestID) group.Event {
		return group.MirrorOffsets{Request: id, Group: groupID, Offsets: list}
	})
	if code = oneOf(code, r.Code); code != errcode.None {
		return code
	}
	return nil
}
