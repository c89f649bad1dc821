package writeback

import (
	"math"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestEpochsBehaveAsSets(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	const size = 12
	setOf := func(bits int) Epochs {
		var epochs []int16
		for _, n := range random.Perm(size) {
			if bits>>n&1 == 1 {
				epochs = append(epochs, int16(math.MaxInt16-n))
			}
		}
		return EpochsOf(epochs...)
	}
	for range 2000 {
		a, b := random.IntN(1<<size), random.IntN(1<<size)
		x, y := setOf(a), setOf(b)
		if !slices.Equal(x.Union(y), setOf(a|b)) || !slices.Equal(x.Without(y), setOf(a&^b)) || !slices.Equal(x.Within(y), setOf(a&b)) {
			t.Fatalf("%v and %v: union %v, without %v, within %v", x, y, x.Union(y), x.Without(y), x.Within(y))
		}
	}
}
