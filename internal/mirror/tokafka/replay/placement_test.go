package replay

import (
	"context"
	"fmt"
	"io"
	"strings"
	"testing"
)

func TestThePartitionerIsRecognizedOnlyFromEnoughKeys(t *testing.T) {
	const partitions = 5
	sample := func(place partitioner, keys int) *placement {
		p := &placement{partitions: partitions, seen: map[string][]int32{}}
		for i := range keys {
			key := fmt.Append(nil, "old", i)
			p.note(key, place(key, partitions))
		}
		p.findPartitioner()
		return p
	}
	for i, place := range partitioners {
		p := sample(place, 20)
		for n := range 100 {
			key := fmt.Append(nil, "new", n)
			if got, ok := p.of(key, 0); !ok || got != place(key, partitions) {
				t.Fatalf("partitioner %d: %s goes to %d, %t", i, key, got, ok)
			}
		}
		if _, ok := sample(place, 3).of([]byte("new"), 0); ok {
			t.Errorf("partitioner %d is recognized from three keys", i)
		}
	}
	custom := sample(func([]byte, int32) int32 { return 3 }, 20)
	known, _ := custom.of([]byte("old7"), 0)
	unkeyed, _ := custom.of(nil, 6)
	_, isGuessed := custom.of([]byte("new"), 0)
	custom.isComplete = true
	_, isFirstOfItsKey := custom.of([]byte("new"), 0)
	if known != 3 || unkeyed != 1 || isGuessed || !isFirstOfItsKey {
		t.Errorf("with a custom partitioner: %d, %d, %t, %t", known, unkeyed, isGuessed, isFirstOfItsKey)
	}
}

func TestAPlacedEntryIsDownloadedOnce(t *testing.T) {
	downloads := 0
	r := Request{Open: func(context.Context) (io.ReadCloser, error) {
		downloads++
		return io.NopCloser(strings.NewReader("batches")), nil
	}}
	defer spool(t.Context(), &r)()
	for range 3 {
		var got strings.Builder
		if _, err := download(t.Context(), &r, &got); err != nil || got.String() != "batches" || downloads != 1 {
			t.Fatalf("read %q after %d downloads: %v", &got, downloads, err)
		}
	}
}
