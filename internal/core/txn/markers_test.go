package txn

import (
	"maps"
	"testing"

	"tidemark/internal/core/types"
)

func lastMarkers(s *State) map[types.ProducerID]types.Offset {
	markers := map[types.ProducerID]types.Offset{}
	for _, p := range s.Producers() {
		_, last, _ := s.Producer(p.ID)
		markers[p.ID] = last.Marker
	}
	return markers
}

func TestNoMarkerExceedsTheLastOne(t *testing.T) {
	s := New(0)
	s.AppendMarker(Marker{ProducerID: 1, Offset: 3})
	s.AppendMarker(Marker{ProducerID: 2, Offset: 4})
	s.Append(Batch{ProducerID: 3, FirstOffset: 5, LastOffset: 9})
	if got := lastMarkers(s); !maps.Equal(got, map[types.ProducerID]types.Offset{1: 3, 2: 4, 3: -1}) {
		t.Errorf("the last markers are %v", got)
	}
	loaded, err := DecodeSnapshot(s.EncodeSnapshot(), s.End())
	if err != nil {
		t.Fatal(err)
	}
	loaded.AppendMarker(Marker{ProducerID: 2, Offset: 10})
	if got := lastMarkers(loaded.Clone()); !maps.Equal(got, map[types.ProducerID]types.Offset{1: 9, 2: 10, 3: -1}) {
		t.Errorf("after a snapshot, the last markers are %v", got)
	}
}
