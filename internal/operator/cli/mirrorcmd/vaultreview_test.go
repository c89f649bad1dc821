package mirrorcmd

import (
	"testing"

	"tidemark/internal/storage/vault"
)

func TestAWaiverSparesReturnedRecordsUntilTheyAreMirroredAgain(t *testing.T) {
	for state, want := range map[vault.State][2]bool{
		vault.StateReplayed: {true, true}, vault.StateProtected: {false, true}, vault.StateSaved: {false, true},
		vault.StateVerified: {false, false}, vault.StateOwed: {false, false},
	} {
		e := vault.Entry{Cause: vault.CauseReturned, State: state}
		if got := [2]bool{isSpare(e, false), isSpare(e, true)}; got != want {
			t.Errorf("%s: it is removed before and after the standby is complete: %v", state, got)
		}
	}
}
