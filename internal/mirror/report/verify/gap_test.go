package verify

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
	"tidemark/internal/testkit/faketest"
	"tidemark/internal/testkit/mirrortest"
)

func TestASourceThatEndsInAGapIsReadToItsEnd(t *testing.T) {
	k, _ := faketest.Start(t, 1, "t")
	faketest.EndInGap(k, 0, 5, 0)
	cfg, err := source.NewConfig(k.ListenAddrs(), nil)
	if err != nil {
		t.Fatal(err)
	}
	client := source.Open(cfg, source.Options{})
	defer client.Close()
	md, err := client.Metadata(t.Context(), []string{"t"})
	if err != nil {
		t.Fatal(err)
	}
	p := &verified{tp: types.TopicPartition{Topic: "t"}, topic: md.Topics[0].ID, leader: md.Topics[0].Partitions[0]}
	r := &sourceReader{v: &verification{client: host.KafkaSource{Client: client}}, p: p}
	if raw, err := r.next(t.Context(), 5); raw != nil || err != nil {
		t.Errorf("got %d bytes, %v", len(raw), err)
	}
}

func TestPrefetchedBatchesBelowTheStartAreSkipped(t *testing.T) {
	deleted := mirrortest.Batch(t, 0, batch.None, 0, 0, mirrortest.Record{Offset: 0, Value: "a"})
	first := mirrortest.Batch(t, 0, batch.None, 1, 1, mirrortest.Record{Offset: 1, Value: "b"})
	r := &sourceReader{at: 1, buf: slices.Concat(deleted, first)}
	if raw, err := r.next(t.Context(), 2); err != nil || !bytes.Equal(raw, first) {
		t.Errorf("got %q, %v", raw, err)
	}
}

type truncatedSource struct{ toldSource }

func (*truncatedSource) FetchAt(
	context.Context, types.BrokerID, source.FetchPartition,
) (*source.FetchedPartition, *source.FetchAnswer, error) {
	return &source.FetchedPartition{Code: source.CodeOffsetOutOfRange}, &source.FetchAnswer{}, nil
}

func TestATruncationFailsThePartitionAndNotTheSource(t *testing.T) {
	r := &sourceReader{v: &verification{client: &truncatedSource{}}, p: &verified{}, at: 5}
	if _, err := r.next(t.Context(), 9); err == nil || errors.As(err, new(*source.Error)) {
		t.Errorf("got %#v", err)
	}
}
