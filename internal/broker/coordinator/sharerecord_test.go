package coordinator

import (
	"encoding/hex"
	"reflect"
	"testing"

	"tidemark/internal/core/group"
	"tidemark/internal/core/group/share"
	"tidemark/internal/core/types"
)

func TestShareRecordsKeepTheirBytes(t *testing.T) {
	start := &group.Committed{Offset: 5, LeaderEpoch: -1, Metadata: "m", CommittedAt: 9, ExpiresAt: types.NoTimestamp,
		Delivery: &group.Delivery{Owner: 1, Sequence: 2, LeaderEpoch: 3, Ranges: "\x01\x02"}}
	for _, c := range []struct {
		record     group.Record
		key, value string
	}{
		{group.ShareRecord{Group: "g", Record: share.EpochRecord{Epoch: 3}}, "000b000167", "000000000003000000000000000000"},
		{group.ShareRecord{Group: "g", Record: share.EpochRecord{Gone: true}}, "000b000167", ""},
		{group.ShareRecord{Group: "g", Record: share.MemberRecord{ID: "m", Profile: &share.Profile{ClientID: "c", ClientHost: "h", Topics: []string{"t"}}}},
			"000a00016700016d", "0000000263026802027400"},
		{group.ShareRecord{Group: "g", Record: share.MemberRecord{ID: "m"}}, "000a00016700016d", ""},
		{group.OffsetRecord{Group: "g", TopicPartition: types.TopicPartition{Topic: "t"}, Value: start}, "000100016700017400000000",
			"00040000000000000005ffffffff026d000000000000000901904e160000000000000001000000000000000200000003" + "0102"},
	} {
		key, value := encodeRecord(c.record)
		if hex.EncodeToString(key) != c.key || hex.EncodeToString(value) != c.value {
			t.Errorf("%+v: key %x, value %x", c.record, key, value)
		}
		if got, err := decodeRecord(key, value, 0); err != nil || !reflect.DeepEqual(got, c.record) {
			t.Errorf("%+v was read as %+v, %v", c.record, got, err)
		}
		if _, err := decodeRecord(key[:len(key)-1], value, 0); err == nil {
			t.Errorf("%+v: a truncated key was read", c.record)
		}
	}
}

func TestTheFirstAddedPartitionIsStored(t *testing.T) {
	want := group.OffsetRecord{
		Group: "g", Value: &group.Committed{ExpiresAt: types.NoTimestamp, Delivery: &group.Delivery{FirstAdded: 3}},
	}
	key, value := encodeRecord(want)
	if got, err := decodeRecord(key, value, 0); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}
