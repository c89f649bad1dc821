package mirror

import (
	"strings"
	"testing"

	"tidemark/internal/core/types"
)

func TestOnlyAMereFenceSkipsTheComparison(t *testing.T) {
	for name, c := range map[string]struct {
		epoch                   types.LeaderEpoch
		lost                    types.Offset
		fenced, outage, skipped bool
	}{
		"a fence":                   {epoch: 2, fenced: true, skipped: true},
		"an election":               {epoch: 2},
		"an election and a fence":   {epoch: 3, fenced: true},
		"a fence with another end":  {epoch: 2, fenced: true, lost: 1},
		"a fence after a reconnect": {epoch: 2, fenced: true, outage: true},
	} {
		w := newSharingWorld()
		w.produceAfter(1000, 3)
		w.script.Reset()
		if c.outage {
			w.step(SourceFailed{Ticket: w.machine.ticket, Reason: SourceUnreachable})
		}
		w.source.fenced = c.fenced
		w.source.elect(c.epoch, w.source.End-c.lost)
		w.settle(200, false)
		if compared := strings.Contains(w.script.String(), "probe below"); compared == c.skipped || w.own.End != w.source.End || w.problem != nil {
			t.Errorf("%s: %v\n%s", name, w.problem, &w.script)
		}
	}
}
