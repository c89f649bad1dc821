package planning

import (
	"strings"
	"testing"

	"tidemark/internal/core/types"
)

func TestThePreviewComparesEachBrokersDiskSpace(t *testing.T) {
	need := map[types.BrokerID]int64{1: 100, 2: 100, 3: 100}
	notes := diskWarnings(need, map[types.BrokerID]int64{1: 100, 2: 99})
	if len(notes) != 1 || !strings.HasPrefix(notes[0].Text, "Broker 2 ") {
		t.Errorf("got %+v, want a warning for broker 2 alone", notes)
	}
}
