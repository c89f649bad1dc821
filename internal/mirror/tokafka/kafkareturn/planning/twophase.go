package planning

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkareturn/planrecord"
	"tidemark/internal/mirror/txn/opentxns"
)

const (
	noteTwoPhase = "Kafka rejects the commit that a Flink job repeats when it restores a checkpoint from here. Stop each job with a savepoint before the cutover, which does not abort its transactions. " +
		"Start it at Kafka with a new uid for its Kafka sink and --allowNonRestoredState. The transactional ids are"
	noteShiftsSavepoint = "A Flink job that reads one of these topics would MISS and REPEAT records, " +
		"because an append shifts the offsets " +
		"in its savepoint. Choose --rebuild for its input"
	blockCommittedHere = "Choose --rebuild for these topics, because transactions that were open at the failover are committed here and not at Kafka, or still can be"
	noteCommittedHere  = "Transactions that were open at the failover are or can be committed here, and stay ABORTED at Kafka, whose consumers will not get their records. Only --rebuild avoids that for"
)

// planTwoPhase names the applications that need a procedure to continue at Kafka.
func (p *planner) planTwoPhase(ctx context.Context) {
	ids, err := opentxns.TwoPhaseIDs(ctx, p.peers, p.rec.Name)
	if err != nil {
		p.notes.As(note.Warning.Of("flink-unknown")).
			Add(fmt.Sprintf("Cannot list this cluster's transactional ids, so Flink jobs may be overlooked: %v.", err))
	}
	p.twoPhase = len(ids) > 0
	p.notes.As(note.Before.Of("flink")).About(noteTwoPhase, ids...)
}

// modeForCommitted returns no mode, and blocks, unless the chosen one gives Kafka the transactions that were
// committed here after the failover. The operator can give them up by naming the topic to append to.
func (p *planner) modeForCommitted(name, mode string) string {
	switch {
	case planrecord.Recreates(mode):
	case planrecord.Has(p.request.Append, name):
		p.notes.As(note.Loss.Of("committed-here")).About(noteCommittedHere, name)
	default:
		p.blockers.As(note.Blocker.Of("committed-here")).About(blockCommittedHere, name)
		return ""
	}
	return mode
}

func hasCommittedHere(surveys []writeback.Survey) bool {
	return slices.ContainsFunc(surveys, func(s writeback.Survey) bool { return s.CommittedHere })
}
