package remirror

import (
	"testing"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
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

// listedVault can only list its entries.
type listedVault struct {
	host.VaultLister
	entries []vault.Entry
}

func (v listedVault) List() ([]vault.Entry, error) { return v.entries, nil }

// A return refills a truncated tail's offsets, and Kafka 3.9 can still be in the same leader epoch then.
func TestMirroringATruncatedTailsOffsetsConfirmsNothing(t *testing.T) {
	kept := vault.Entry{AtKafka: &vault.AtKafka{}}
	kept.ID, kept.Cause, kept.To = "kept", vault.CauseSourceTail, 5
	kept.Epochs = make([]vault.EpochStart, 1)
	truncated := kept
	truncated.ID, truncated.Truncated = "truncated", &vault.Truncated{}
	svc := &Service{env: &host.Env{}}
	svc.env.Vault = listedVault{entries: []vault.Entry{kept, truncated}}
	claims, err := svc.claims(meta.Empty("c"))
	if err != nil || len(claims) != 1 || claims[0].entry != kept.ID {
		t.Errorf("got %+v, %v", claims, err)
	}
}
