package partition

import (
	"testing"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
)

// After an unclean election, the leader can have only the first records of a transaction that the promotion completes.
func TestOnlyAReplicaWithThePromotedLogCompletesATransaction(t *testing.T) {
	cfg, _, err := config.Resolve(nil)
	if err != nil {
		t.Fatal(err)
	}
	for promotedEnd, wantAborts := range map[types.Offset]int{1: 0, 2: 1} {
		p := newLeader(t)
		record := oneRecord(t, batch.BuilderOptions{Producer: &batch.Producer{ID: 7}, Transactional: true})
		if _, err := p.log.AppendAsLeader(record, 0, log.LeaderAppend{}); err != nil {
			t.Fatal(err)
		}
		elected := *p.record
		elected.LeaderEpoch = 2
		elected.Promotions = []meta.PromotionRecord{{LogEnd: promotedEnd, PromotedEpoch: 1}}
		elected.CompletedTransactions = meta.MarkerEpochs{7: 0}
		p.show(&elected, 2, cfg.Topic(nil), true)
		open, aborted := p.log.OpenTransactions(), p.log.AbortedTxns(0, 2)
		if len(open) != 0 || len(aborted) != wantAborts {
			t.Errorf("with 1 of %d promoted records, %v are open and %v aborted", promotedEnd, open, aborted)
		}
	}
}
