package api

import (
	"tidemark/internal/core/standby/clientinfo"
	"tidemark/internal/protocol/wire"
)

// The coordinator returns UNKNOWN_PRODUCER_ID to a producer of a mirror's source that must abort
// its transaction and take a new producer id. Clients differ in the code that makes them do so.

// isStreams reports whether the client is Kafka Streams.
// It stops at an abortable error, but rebuilds its tasks from committed offsets when it is fenced.
func (c *Call) isStreams() bool { return clientinfo.IsStreamsProducer(c.Req.ClientID) }

// forAdopted translates a coordinator's code for the client. knowsAbortable is set for request
// versions whose senders recover from TRANSACTION_ABORTABLE.
func (c *Call) forAdopted(code wire.ErrCode, knowsAbortable bool) wire.ErrCode {
	switch {
	case code != wire.ErrUnknownProducerID:
		return code
	case c.isStreams():
		return wire.ErrInvalidProducerEpoch
	case knowsAbortable:
		return wire.ErrTransactionAbortable // Java retries UNKNOWN_PRODUCER_ID from Produce
	}
	return code
}

// deferToCommit accepts an adopted producer's offsets without storing them. Its commit then fails.
// No error of AddOffsetsToTxn or TxnOffsetCommit makes every client take a new producer id.
func deferToCommit(code wire.ErrCode) wire.ErrCode {
	if code == wire.ErrUnknownProducerID {
		return wire.None
	}
	return code
}
