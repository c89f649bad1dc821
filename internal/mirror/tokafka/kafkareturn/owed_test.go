package kafkareturn

import (
	"testing"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/ledger"
	"tidemark/internal/storage/vault"
)

func TestAReplayOfARestoreClosesAnEntryOnlyIfNothingIsUndecided(t *testing.T) {
	for want, replay := range map[string]vault.Replay{
		meta.LedgerDelivered: {Topic: "t", Partial: true}, // the operator has excluded records
		meta.LedgerPartial:   {Topic: "t", Partial: true, Undecided: true},
	} {
		var e vault.Entry
		e.ID, e.Topic, e.Cause, e.Replays = "e", "t", vault.CauseSourceTail, []vault.Replay{replay}
		r := describeRemoved(meta.ReplacedTopic{}, e).record("m", meta.LedgerRemoved)
		r.Holders = []types.BrokerID{1}
		owed := holdings{View: ledger.View{Entries: []ledger.Entry{{ID: "e", LedgerRecord: *r}}}}.notOffered()
		isNamed := len(owed) == 1 && owed[0].Reason == status.OwedPartlyReplayed
		if r.State != want || isNamed != replay.Undecided {
			t.Errorf("after %+v, the state is %s and the status lists %+v", replay, r.State, owed)
		}
	}
}
