package coordinator

import (
	"context"
	"encoding/binary"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/types"
)

// awaitedTag is the tagged field of an offset's value that holds Committed.Awaited. Older versions skip it.
const awaitedTag = 10011

func addAwaited(v *kmsg.OffsetCommitValue, offset types.Offset) {
	v.Version = offsetValueVersion
	v.UnknownTags.Set(awaitedTag, binary.BigEndian.AppendUint64(nil, uint64(offset)))
}

func awaitedOf(v *kmsg.OffsetCommitValue) (offset types.Offset) {
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == awaitedTag && len(b) == 8 {
			offset = types.Offset(binary.BigEndian.Uint64(b))
		}
	})
	return offset
}

// Awaiting returns the offsets, of all groups coordinated here, that stand in for one of a mirror's source.
func (c *Coordinator) Awaiting(ctx context.Context) (all []group.OffsetRecord, err error) {
	for _, l := range c.All() {
		some, code := lookUp(ctx, l, (*group.Table).Awaiting)
		if code != errcode.None {
			return nil, code
		}
		all = append(all, some...)
	}
	return all, nil
}
