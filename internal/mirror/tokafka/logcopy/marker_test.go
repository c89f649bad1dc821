package logcopy

import (
	"slices"
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

func TestRepeatedMarkerDecidesNoLaterTransaction(t *testing.T) {
	local := new(memoryLog).data(1, "committed").marker(1, batch.Commit).data(1, "aborted").marker(1, batch.Abort)
	k := newFake(t, nil)
	if err := copyTo(newCopy(meta.ReturnPartition{}), k, local, 3); err != nil {
		t.Fatal(err)
	}
	if commit, err := batch.ParseMarker(k.batches[1]); err != nil || k.accept(commit) {
		t.Fatalf("the first commit marker was accepted inside the second transaction: %v", err)
	}
	if err := copyTo(newCopy(meta.ReturnPartition{}), k, local, local.end); err != nil || !slices.Equal(k.visible(0), local.visible(0)) {
		t.Errorf("got %q, %v", k.visible(0), err)
	}
}

func TestResentMarkerFencesItsOriginal(t *testing.T) {
	local, k := new(memoryLog).data(1, "a").marker(1, batch.Commit).data(1, "b").marker(1, batch.Abort), newFake(t, nil)
	second := newCopy(meta.ReturnPartition{})
	second.Attempt = 2
	if err := copyTo(second, k, local, 2); err != nil {
		t.Fatal(err)
	}
	if k.accept(batch.Marker{Kind: batch.Commit, ProducerID: producers.StandIn(0), CoordinatorEpoch: 1}) {
		t.Fatal("the marker of the first attempt took an offset")
	}
	// The next leader's clock is behind, which must not fence its own markers.
	if err := copyTo(newCopy(meta.ReturnPartition{}), k, local, 3); err != nil {
		t.Fatal(err)
	}
	if err := newCopy(meta.ReturnPartition{}).AbortOpen(k); err != nil || !slices.Equal(k.visible(0), local.visible(0)) {
		t.Errorf("got %q, %v", k.visible(0), err)
	}
}

func TestProducerWithoutEpochsLeftIsReplaced(t *testing.T) {
	l := writeback.NewLogState(0)
	l.Producers[producers.StandIn(0)] = writeback.ProducerState{Epoch: writeback.LastEpoch}
	l.Open[producers.StandIn(1)] = types.ProducerID(7)
	l.Producers[producers.StandIn(2)] = writeback.ProducerState{Epoch: 4}
	if id, epoch := l.NextProducer(producers); id != producers.StandIn(2) || epoch != 5 {
		t.Errorf("got producer %d with epoch %d", id-producers.StandIn(0), epoch)
	}
}
