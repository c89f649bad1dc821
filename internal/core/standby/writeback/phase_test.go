package writeback

import (
	"strings"
	"testing"

	"tidemark/internal/core/meta"
)

// transitions has a row for each operation and phase, and a column for each of allEvents.
const transitions = `
return  staging   -         -         -      aborting aborting -
return  saving    preparing -         -      aborting aborting -
return  preparing copying   -         -      aborting aborting -
return  copying   verifying -         -      aborting aborting -
return  verifying draining  -         -      aborting aborting -
return  draining  restoring verifying -      aborting aborting -
return  restoring mirroring -         -      -        aborting -
return  mirroring done      -         -      -        aborting -
return  done      -         -         -      -        -        -
return  aborting  aborted   -         -      aborting aborting -
return  aborted   -         -         -      -        -        -
restore staging   saving    -         -      aborting aborting -
restore saving    preparing -         saving aborting aborting -
restore preparing copying   -         saving aborting aborting -
restore copying   verifying -         saving aborting aborting -
restore verifying restoring -         saving aborting aborting -
restore draining  -         -         -      aborting aborting -
restore restoring mirroring -         -      aborting aborting -
restore mirroring done      -         -      aborting aborting -
restore done      -         -         -      -        -        -
restore aborting  aborted   -         -      aborting aborting saving
restore aborted   -         -         -      aborting -        -
undo    staging   -         -         -      -        aborting -
undo    saving    preparing -         saving -        aborting -
undo    preparing copying   -         saving -        aborting -
undo    copying   verifying -         saving -        aborting -
undo    verifying restoring -         saving -        aborting -
undo    draining  -         -         -      -        aborting -
undo    restoring mirroring -         -      -        aborting -
undo    mirroring aborted   -         -      -        aborting -
undo    done      -         -         -      -        -        -
undo    aborting  aborted   -         -      -        aborting -
undo    aborted   -         -         -      -        -        -`

var allEvents = []Event{PhaseDone, CutoverFailed, StartOver, BeginAbort, ForceAbort, BeginUndo}

func TestEveryTransition(t *testing.T) {
	operations := map[string]meta.Return{
		"return":  {},
		"restore": {ToSource: &meta.ToSource{}},
		"undo":    {ToSource: &meta.ToSource{}, Undo: meta.UndoRunning},
	}
	for line := range strings.Lines(strings.TrimSpace(transitions)) {
		row := strings.Fields(line)
		for i, event := range allEvents {
			r := operations[row[0]]
			r.Phase = meta.ReturnPhase(row[1])
			Advance(&r, event)
			want, halts := row[2+i], row[2+i] == "-"
			if halts {
				want = row[1]
			}
			if string(r.Phase) != want || (r.Halted != "") != halts {
				t.Errorf("%s in %s, %s: got %s, halted %q, want %s", row[0], row[1], event, r.Phase, r.Halted, row[2+i])
			}
		}
	}
}
