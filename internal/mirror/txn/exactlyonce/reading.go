package exactlyonce

import (
	"context"
	"slices"

	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
)

// SampleNow asks for a sample of the source's high watermarks before the interval is over.
func (h *History) SampleNow() {
	if reader := h.current(); reader != nil {
		reader.SampleNow()
	}
}

// CatchUp brings the history up to date, as far as the source responds.
func (h *History) CatchUp(ctx context.Context) error {
	reader := h.current()
	if reader == nil || h.Interval() <= 0 {
		return nil
	}
	return reader.CatchUp(ctx)
}

// MayBeTransactional is false if the source's coordinators have shown that no transaction wrote to the partitions.
func (h *History) MayBeTransactional(partitions []types.TopicPartition) bool {
	if len(partitions) == 0 {
		return false
	}
	if h.source.TxnTopics == nil || h.copiers.SourceIsMirror() {
		return true
	}
	if h.source.HasNoTransactions() {
		return false
	}
	written := h.source.TxnTopics()
	isWritten := func(tp types.TopicPartition) bool { return written.Names[tp.Topic] }
	return written.Until == 0 || slices.ContainsFunc(partitions, isWritten)
}

// Readings dates the consistent point that this node's history allows. Its arguments are the results of copier.Set.FetchedAt.
func (h *History) Readings(fetched types.Millis, undated map[types.TopicPartition]types.Offset) []verdict.Reading {
	reader := h.current()
	if reader == nil {
		return nil
	}
	state := reader.State()
	at, transactional := reader.SettledAt(fetched, undated)
	transactional = transactional || h.MayHaveTransactions()
	if !transactional { // an unread commit may still be the first of a transaction
		at = state.ReadUntil
	}
	isStalled := h.Now()-at > offsetsLogLag+2*h.link.Settings().TransactionSampleMs
	holdsPointBack := transactional && state.Uncovered == nil
	switch {
	case state.Loading:
		at = types.NoTimestamp
	case isStalled && !holdsPointBack: // coverage reports it, and waiting would not help
		return nil
	}
	return []verdict.Reading{{Area: verdict.ExactlyOnce, What: "the source's " + txnhistory.OffsetsTopic, At: at}}
}
