package statetopics

import (
	"encoding/hex"
	"testing"

	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/core/group"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/types"
)

// The layouts are those of Kafka 4.4's ShareSnapshotKey, ShareSnapshotValue and ShareGroupStatePartitionMetadataValue.
func TestSharePositionsInKafkasRecords(t *testing.T) {
	const id = "0102030405060708090a0b0c0d0e0ffb"
	ids := func(string) types.TopicID {
		return types.TopicID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 0xfb}
	}
	shares := []group.SharePartition{{
		Group: "g", Topic: "t", Partition: 3, Start: 5,
		Runs: []delivery.Run{{First: 5, Last: 5, Deliveries: 2}, {First: 6, Last: 8, Finished: true}},
	}}
	equal := func(got []byte, want string) {
		t.Helper()
		if hex.EncodeToString(got) != want {
			t.Errorf("%x, want %s", got, want)
		}
	}
	state := ShareRecords(shares, ids, 9)[statelog.PartitionFor("g:AQIDBAUGBwgJCgsMDQ4P-w:3", SharePartitions)]
	if len(state) != 1 {
		t.Fatal("the record is not in its coordinator's partition")
	}
	equal(state[0].Key, "0000"+"000167"+id+"00000003")
	equal(state[0].Value, "0000"+"000000000000000000000000"+"0000000000000005"+"0000000000000009"+"0000000000000009"+"03"+
		"0000000000000005"+"0000000000000005"+"00"+"0002"+"00"+
		"0000000000000006"+"0000000000000008"+"02"+"0001"+"00"+
		"010004"+"00000003")
	listed := initializedTopics(shares, ids)[0]
	equal(listed.Key, "000f"+"000167")
	equal(listed.Value, "0000"+"01"+"02"+id+"0274"+"02"+"00000003"+"00"+"01"+"00")
}
