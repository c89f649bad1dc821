package writeback

import (
	"cmp"
	"math"
	"slices"
)

// Epochs is a set of one producer's epochs, as sorted ranges that do not touch. Its methods do not modify it.
type Epochs []EpochRange

// EpochRange includes both ends.
type EpochRange struct{ First, Last int16 }

// EpochsOf returns the set of some epochs, which may be in any order and may repeat.
func EpochsOf(epochs ...int16) Epochs {
	ranges := make(Epochs, len(epochs))
	for i, epoch := range epochs {
		ranges[i] = EpochRange{First: epoch, Last: epoch}
	}
	return Epochs{}.Union(ranges)
}

// EpochsAfter returns all higher epochs.
func EpochsAfter(epoch int16) Epochs {
	if epoch == math.MaxInt16 {
		return nil
	}
	return Epochs{{First: epoch + 1, Last: math.MaxInt16}}
}

// Union returns the epochs that are in either set.
func (e Epochs) Union(other Epochs) Epochs {
	all := slices.Concat(e, other)
	slices.SortFunc(all, func(a, b EpochRange) int { return cmp.Compare(a.First, b.First) })
	merged := Epochs{}
	for _, r := range all {
		if n := len(merged); n > 0 && int(r.First) <= int(merged[n-1].Last)+1 {
			merged[n-1].Last = max(merged[n-1].Last, r.Last)
		} else {
			merged = append(merged, r)
		}
	}
	return merged
}

// Without returns the epochs that the other set does not have.
func (e Epochs) Without(other Epochs) (left Epochs) {
	for _, r := range e {
		for len(other) > 0 && other[0].Last < r.First {
			other = other[1:]
		}
		next := int(r.First)
		for _, hole := range other {
			if hole.First > r.Last {
				break
			}
			if int(hole.First) > next {
				left = append(left, EpochRange{First: int16(next), Last: hole.First - 1})
			}
			next = int(hole.Last) + 1
		}
		if next <= int(r.Last) {
			left = append(left, EpochRange{First: int16(next), Last: r.Last})
		}
	}
	return left
}

// Within returns the epochs that the other set has too.
func (e Epochs) Within(other Epochs) Epochs { return e.Without(e.Without(other)) }
