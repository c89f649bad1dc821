package kafkareturn

import (
	"testing"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

func TestEntryIsConfirmedOnlyOnceMirroredAgain(t *testing.T) {
	const kafkas, ours = 3, 65537
	for name, c := range map[string]struct {
		cause        log.Cause
		entry, inLog types.LeaderEpoch
		start, high  types.Offset
		want         proof
	}{
		"mirrored again":           {log.CauseTimeline, ours, kafkas, 0, 20, proofHeld},
		"still fetching":           {log.CauseTimeline, ours, kafkas, 0, 19, proofPending},
		"partition created here":   {log.CauseTimeline, 0, 0, 0, 20, proofHeld},
		"deleted by Kafka":         {vault.CauseReturned, ours, kafkas, 11, 20, proofExpired},
		"appended tail":            {vault.CauseSourceTail, kafkas, kafkas, 10, 25, proofHeld},
		"own records in its place": {vault.CauseSourceTail, kafkas, ours, 0, 25, proofPending},
	} {
		var history epoch.History
		if _, err := history.Assign(c.inLog, c.start); err != nil {
			t.Fatal(err)
		}
		if got := (claim{From: 10, To: 20, Epoch: c.entry, Cause: c.cause}).check(log.View{LogStart: c.start, HighWatermark: c.high, History: &history}); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
