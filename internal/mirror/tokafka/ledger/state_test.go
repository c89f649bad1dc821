package ledger

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/fate"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

func TestTheLedgerDecidesBeforeAnEntrysOwnFiles(t *testing.T) {
	saved := vault.Entry{ID: "e", Topic: "t", Cause: vault.CauseSourceTail}
	replayed, reviewed := saved, saved
	replayed.Replays, reviewed.Replays = []vault.Replay{{Topic: "t"}}, []vault.Replay{{Topic: "review"}}
	verified := vault.Entry{ID: "e", Cause: log.CauseTimeline, AtKafka: &vault.AtKafka{VerifiedBy: "m"}}
	diverged := vault.Entry{ID: "e", Cause: log.CauseDivergence}
	record := func(kind, state string) *meta.LedgerRecord {
		return &meta.LedgerRecord{Kind: kind, State: state, Topic: "t"}
	}
	for name, c := range map[string]struct {
		entry      vault.Entry
		record     *meta.LedgerRecord
		isOutdated bool
		want       vault.State
	}{
		"not entered yet":            {entry: saved, want: vault.StateProtected},
		"copied for a review":        {entry: reviewed, want: vault.StateProtected},
		"replayed and forgotten":     {entry: replayed, want: vault.StateReplayed},
		"verified":                   {entry: verified, want: vault.StateVerified},
		"an ordinary truncation":     {entry: diverged, want: vault.StateSaved},
		"with outdated metadata":     {entry: diverged, isOutdated: true, want: vault.StateProtected},
		"a follower's lost records":  {diverged, record(meta.LedgerLost, meta.LedgerOwed), false, vault.StateOwed},
		"another node saw the loss":  {verified, record(meta.LedgerDisplaced, meta.LedgerOwed), false, vault.StateOwed},
		"replayed, but not to group": {replayed, record(meta.LedgerKept, meta.LedgerOwed), false, vault.StateOwed},
		"replayed from another copy": {saved, record(meta.LedgerTail, meta.LedgerDelivered), false, vault.StateReplayed},
		"with excluded records":      {saved, record(meta.LedgerRemoved, meta.LedgerDelivered), false, vault.StateProtected},
		"damaged": {
			vault.Entry{ID: "t-0/e", Damaged: "unreadable"}, record(meta.LedgerTail, meta.LedgerOwed), false, vault.StateOwed,
		},
	} {
		cluster := newCluster(t)
		if c.record != nil {
			cluster.commit(fate.Changes{"e": c.record})
		}
		if got := StateOf(cluster.image, !c.isOutdated, &c.entry); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}
