package planning

import (
	"context"
	"slices"

	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/txn/opentxns"
)

// planTwoPhase names the applications that need a procedure to continue at Kafka.
func (p *planner) planTwoPhase(ctx context.Context) {
	ids, err := opentxns.TwoPhaseIDs(ctx, p.peers, p.rec.Name)
	if err != nil {
		p.notes.Add(warning("flink-unknown",
			"Cannot list this cluster's transactional ids, so Flink jobs may be overlooked: %v.", err))
	}
	p.twoPhase = len(ids) > 0
	p.notes.AddFor(noteTwoPhase, ids...)
}

// modeForCommitted returns no mode, and blocks, unless the chosen one gives Kafka the transactions that are
// committed only here. The operator can give them up by naming the topic to append to.
func (p *planner) modeForCommitted(name, mode string) string {
	switch {
	case planrecord.Recreates(mode):
	case planrecord.Has(p.request.Append, name):
		p.notes.AddFor(noteCommittedHere, name)
	default:
		p.notes.AddFor(blockCommittedHere, name)
		return ""
	}
	return mode
}

func hasCommittedHere(surveys []writeback.Survey) bool {
	return slices.ContainsFunc(surveys, func(s writeback.Survey) bool { return s.CommittedHere })
}
