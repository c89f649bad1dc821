package replay

import (
	"fmt"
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
