package keptcopies

import (
	"testing"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/setaside"
)

// A node that has restarted shortly before a deletion last saw the topic before its stop. Records have been written since.
func TestOnlyASuggestedTimeUndoesADeletion(t *testing.T) {
	var nodes []listed
	for _, lastSeen := range []types.Millis{1_000, 80_000, 99_000, 100_000} {
		var part setaside.Copy
		part.Before, part.DeletedAt = lastSeen, 105_000
		nodes = append(nodes, listed{Node: types.BrokerID(len(nodes)), Copies: []setaside.Copy{part}})
	}
	c := combine(nodes)[0]
	for at, want := range map[types.Millis]bool{1_000: false, 90_000: false, 99_000: true, 99_500: false, 100_000: true, 101_000: false} {
		if c.Undoes(at) != want {
			t.Errorf("a restore to %d takes the whole copy: %t", at, !want)
		}
	}
}
