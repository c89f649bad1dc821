package mirror

import (
	"cmp"
	"slices"

	"tidemark/internal/core/types"
)

// LastMarker dates all the markers of a producer that has stopped writing to a partition. Without it, they would
// count as being as recent as the start of the partition's facts, which other producers keep moving.
type LastMarker struct {
	Producer types.ProducerID `json:"pid"`
	At       types.Offset     `json:"at"`
	KnownBy  types.Millis     `json:"knownBy"`
}

// SetLastMarkers takes an offset for each producer that none of its markers exceeds, or NoOffset. Refine adds the times.
func (f *TxnFacts) SetLastMarkers(lastOf func(types.ProducerID) types.Offset) {
	f.LastMarkers = nil
	for id := range f.Older {
		if at := lastOf(id); at >= 0 && at < f.From-1 {
			f.LastMarkers = append(f.LastMarkers, LastMarker{Producer: id, At: at, KnownBy: Never})
		}
	}
	slices.SortFunc(f.LastMarkers, func(a, b LastMarker) int { return cmp.Compare(a.Producer, b.Producer) })
}

// olderKnown returns a time by which a producer's markers below From were committed at the source.
func (f *TxnFacts) olderKnown(producer types.ProducerID) types.Millis {
	i, isListed := slices.BinarySearchFunc(f.LastMarkers, producer, func(m LastMarker, id types.ProducerID) int {
		return cmp.Compare(m.Producer, id)
	})
	if !isListed {
		return f.FromKnown
	}
	return min(f.FromKnown, f.LastMarkers[i].KnownBy)
}
