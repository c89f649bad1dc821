package status

import (
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/types"
)

// What a promotion does, or did, with an open transaction.
const (
	TransactionKeep  = "keep"
	TransactionAbort = "abort"
	// After the promotion:
	TransactionOpen    = "open"
	TransactionAborted = "aborted"
)

// OpenTransactions lists the transactions that are open in a mirror's logs, or were at its
// promotion. One that has been committed since is left out.
type OpenTransactions struct {
	Mirror       string            `json:"mirror"`
	Transactions []OpenTransaction `json:"transactions"`
	// Incomplete says which brokers or partitions did not report.
	Incomplete []string `json:"incomplete,omitempty"`
	Message    []string `json:"message,omitempty"`
	// Findings rank what the messages say.
	Findings []note.Note `json:"findings,omitempty"`
}

// OpenTransaction is one producer's.
type OpenTransaction struct {
	// TransactionalID is empty if the source's __transaction_state has not shown it.
	TransactionalID string           `json:"transactionalId,omitempty"`
	ProducerID      types.ProducerID `json:"producerId"`
	State           string           `json:"state"`
	// Reason says why it is to be kept or aborted. It is empty after the promotion.
	Reason     string             `json:"reason,omitempty"`
	Partitions []TransactionRange `json:"partitions"`
}

// TransactionRange has the offsets, To exclusive, among which a transaction's mirrored records are.
type TransactionRange struct {
	Topic     string       `json:"topic"`
	Partition int32        `json:"partition"`
	From      types.Offset `json:"from"`
	To        types.Offset `json:"to"`
}
