package offsetlog

import (
	"reflect"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vfs"
)

// transaction encodes an offset commit, a record of another kind and a commit marker.
func transaction(t *testing.T, valueVersion int16) []byte {
	t.Helper()
	key := kmsg.OffsetCommitKey{Version: 1, Group: "app", Topic: "in", Partition: 2}
	value := kmsg.OffsetCommitValue{Version: valueVersion, Offset: 42, LeaderEpoch: 3, Metadata: "m"}
	b := batch.NewBuilder(batch.BuilderOptions{Transactional: true, Producer: &batch.Producer{ID: 7}})
	b.Append(1, key.AppendTo(nil), value.AppendTo(nil))
	b.Append(1, []byte{0, 99}, []byte("of a future Kafka"))
	raw, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	marker := batch.NewMarker(batch.Commit, 7, 0, 0, 1)
	batch.Stamp(marker, 2, 0)
	return append(raw, marker...)
}

func TestDecode(t *testing.T) {
	raw := transaction(t, 3)
	want := []txnhistory.Commit{{
		Key:   txnhistory.Key{Group: "app", TopicPartition: types.TopicPartition{Topic: "in", Partition: 2}},
		Value: txnhistory.Value{Offset: 42, Epoch: 3, Metadata: "m"},
	}}
	got, err := decode(raw)
	if err != nil || len(got) != 2 || !slices.Equal(got[0].Commits, want) || got[0].Compacted || got[0].Kind != txnhistory.Transactional || got[1].Kind != txnhistory.CommitMarker {
		t.Errorf("%+v, %v", got, err)
	}
	if got, err := decode(raw[:len(raw)-1]); err != nil || len(got) != 1 {
		t.Errorf("a response that ends inside a batch: %+v, %v", got, err)
	}
	if _, err := decode(transaction(t, 99)); err == nil {
		t.Error("an offset of an unknown version was skipped")
	}
	raw[batch.HeaderSize+10] ^= 1
	if _, err := decode(raw); err == nil {
		t.Error("a damaged batch was accepted")
	}
}

func TestCheckpoint(t *testing.T) {
	o := Options{FS: vfs.OS(), File: t.TempDir() + "/transactions/m.history", Generation: "one"}
	r := Open(o)
	batches, err := decode(transaction(t, 4))
	if err != nil {
		t.Fatal(err)
	}
	r.history.SetPartitions(2)
	r.history.Logs[0].Append(batches, 3)
	r.history.Samples.Add(mirror.Ongoing{}, txnhistory.Round{Sent: 1, Received: 2, Ends: map[types.TopicPartition]types.Offset{txnhistory.OffsetsPartition(0): 3}})
	r.checkpoint(-1)
	if again := Open(o); !reflect.DeepEqual(again.history, r.history) {
		t.Errorf("reopened: %+v, %v", again.history, again.checkpointErr)
	}
	o.Generation = "two"
	if other := Open(o); len(other.history.Logs) > 0 || other.checkpointErr != nil {
		t.Errorf("another generation: %+v, %v", other.history, other.checkpointErr)
	}
}
