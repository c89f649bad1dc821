package control

import (
	"testing"

	"tidemark/internal/core/meta"
)

func TestAStayIsBounded(t *testing.T) {
	var list []int
	var incomplete bool
	for n := range meta.StayEntriesMax {
		list = addBounded(list, []int{n, 0}, &incomplete)
	}
	if len(list) != meta.StayEntriesMax || incomplete {
		t.Fatalf("a full list has %d entries, and incomplete is %t", len(list), incomplete)
	}
	if list = addBounded(list, []int{-1}, &incomplete); len(list) != meta.StayEntriesMax || !incomplete {
		t.Errorf("one more gives %d entries, and incomplete is %t", len(list), incomplete)
	}
}
