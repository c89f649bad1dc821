package opentxns

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// Operation is the kind of promotion that a message is about.
type Operation int8

// The operations.
const (
	Failover Operation = iota
	Switchover
)

// Report is List with a summary for a failover.
func (s *Service) Report(ctx context.Context, scope Scope) (status.OpenTransactions, error) {
	list, err := s.List(ctx, scope)
	if err != nil {
		return list, err
	}
	op := Failover
	if m, ok := s.d.Node.Image().Mirror(scope.Mirror); ok && (&adoption.Promotion{Mirror: m.Record}).Lossless() {
		op = Switchover
	}
	list.Findings = summary(list, op)
	list.Message = note.Messages(list.Findings)
	return list, nil
}

// Preview returns the lines that an operation's preview has about open transactions.
func (s *Service) Preview(ctx context.Context, scope Scope, op Operation) []note.Note {
	list, err := s.List(ctx, scope)
	if err != nil {
		list.Incomplete = []string{err.Error()}
	}
	return summary(list, op)
}

func producerName(id string, producer types.ProducerID) string {
	return cmp.Or(id, fmt.Sprint("producer ", producer))
}

func summary(list status.OpenTransactions, op Operation) (notes []note.Note) {
	say := func(kind note.Note, format string, match func(status.OpenTransaction) bool) {
		var names []string
		for _, t := range list.Transactions {
			if match(t) {
				names = append(names, producerName(t.TransactionalID, t.ProducerID))
			}
		}
		if len(names) > 0 {
			notes = append(notes, kind.For(fmt.Sprintf(format, phrase.Names(names)))...)
		}
	}
	in := func(states ...string) func(status.OpenTransaction) bool {
		return func(t status.OpenTransaction) bool { return slices.Contains(states, t.State) }
	}
	because := func(reason adoption.Reason) func(status.OpenTransaction) bool {
		return func(t status.OpenTransaction) bool { return t.Reason == string(reason) }
	}
	say(note.Warning.Of("kept-open"), "These transactions stay open until their producers end them or they time out, "+
		"and read_committed consumers wait for them: %s.", in(status.TransactionKeep, status.TransactionOpen))
	if len(notes) > 0 && op == Failover {
		notes = append(notes,
			note.Warning.Of("partial").For("Their records may be incomplete: a commit covers only those that were mirrored, "+
				"and is recorded as a TRANSACTION_MAY_BE_PARTIAL event.")...)
	}
	say(note.Warning.Of("will-abort"), "These transactions would be aborted if they are still undecided, "+
		"and their producers must repeat them: %s.", in(status.TransactionAbort))
	say(note.Warning.Of("aborted"), "These transactions were aborted: %s.", in(status.TransactionAborted))
	say(note.Loss.Of("unknown-id"),
		"A Flink job among these would lose output; let the mirror read the source's __transaction_state (see "+
			"`tidemark mirror check "+list.Mirror+"`): %s.", because(adoption.UnknownID))
	say(note.Loss.Of("not-kept"), "These would lose output, because their partitions have too many: %s.",
		because(adoption.NotStored))
	if len(notes) > 0 {
		notes = append(notes,
			note.Detail.Of("transactions").For(fmt.Sprintf("`tidemark mirror transactions %s` lists them all.", list.Mirror))...)
	}
	if slices.ContainsFunc(list.Transactions, because(adoption.UnknownID)) ||
		slices.ContainsFunc(list.Transactions, because(adoption.NotStored)) {
		notes = append(notes,
			note.Later.Of("replay-aborted").For(fmt.Sprintf("If a producer does not repeat its transaction after the failover, "+
				"`tidemark mirror transactions replay %s --producer ID` can write the aborted records again.", list.Mirror))...)
	}
	if len(list.Incomplete) > 0 {
		notes = append(notes,
			note.Warning.Of("transactions-unknown").For(fmt.Sprintf("The list of open transactions is incomplete: %s.",
				phrase.Brief(strings.Join(list.Incomplete, "; "))))...)
	}
	return notes
}
