package coordinator

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/group"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/types"
)

// Records of share groups; see docs/internals/format/share-state.md.
const (
	shareMemberKey    int16 = 10
	shareEpochKey     int16 = 11
	shareValueVersion int16 = 0

	// deliveryTag is the tagged field of an offset's value that holds a group.Delivery.
	deliveryTag = 10000
	// firstAddedTag holds its FirstAdded. Releases that do not know the tag skip it.
	firstAddedTag = 10010
)

func encodeShare(groupID string, r share.Record) (key, value []byte) {
	version := kbin.AppendInt16(nil, shareValueVersion)
	switch r := r.(type) {
	case share.EpochRecord:
		key = consumerKey(shareEpochKey, groupID)
		if !r.Gone {
			value = noTags(kbin.AppendInt64(kbin.AppendInt32(version, r.Epoch), 0)) // Kafka's hash of the topics is not used
		}
	case share.MemberRecord:
		key = consumerKey(shareMemberKey, groupID, r.ID)
		if p := r.Profile; p != nil {
			value = kbin.AppendCompactNullableString(version, nullable(p.RackID))
			value = kbin.AppendCompactString(kbin.AppendCompactString(value, p.ClientID), p.ClientHost)
			value = noTags(appendStrings(value, p.Topics))
		}
	}
	return key, value
}

func decodeShare(kind int16, key, value []byte) (group.Record, error) {
	k, v := kbin.Reader{Src: key[2:]}, kbin.Reader{Src: value}
	r := group.ShareRecord{Group: k.String()}
	if value != nil {
		if err := valueVersion(value, shareValueVersion); err != nil {
			return nil, fmt.Errorf("share group %q: %w", r.Group, err)
		}
		v.Int16()
	}
	switch {
	case kind == shareEpochKey && value == nil:
		r.Record = share.EpochRecord{Gone: true}
	case kind == shareEpochKey:
		r.Record = share.EpochRecord{Epoch: v.Int32()}
	case value == nil:
		r.Record = share.MemberRecord{ID: k.String()}
	default:
		p := &share.Profile{RackID: text(v.CompactNullableString()), ClientID: v.CompactString(), ClientHost: v.CompactString()}
		for range v.CompactArrayLen() {
			p.Topics = append(p.Topics, v.CompactString())
		}
		r.Record = share.MemberRecord{ID: k.String(), Profile: p}
	}
	if !k.Ok() || !v.Ok() {
		return nil, fmt.Errorf("share group %q: a record of type %d is truncated", r.Group, kind)
	}
	return r, nil
}

// addDelivery adds a delivery state to an offset's value.
func addDelivery(v *kmsg.OffsetCommitValue, d *group.Delivery) {
	b := make([]byte, 0, 20+len(d.Ranges))
	b = kbin.AppendInt64(kbin.AppendInt64(b, int64(d.Owner)), int64(d.Sequence))
	b = append(kbin.AppendInt32(b, int32(d.LeaderEpoch)), d.Ranges...)
	v.Version = offsetValueVersion
	v.UnknownTags.Set(deliveryTag, b)
	if d.FirstAdded > 0 {
		v.UnknownTags.Set(firstAddedTag, kbin.AppendInt32(nil, d.FirstAdded))
	}
}

// deliveryOf returns the delivery state in an offset's value, or nil.
func deliveryOf(v *kmsg.OffsetCommitValue) (found *group.Delivery) {
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		r := kbin.Reader{Src: b}
		d := group.Delivery{Owner: uint64(r.Int64()), Sequence: uint64(r.Int64()), LeaderEpoch: types.LeaderEpoch(r.Int32())}
		if tag == deliveryTag && r.Ok() {
			d.Ranges = string(r.Src)
			found = &d
		}
	})
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == firstAddedTag && found != nil {
			found.FirstAdded = (&kbin.Reader{Src: b}).Int32()
		}
	})
	return found
}
