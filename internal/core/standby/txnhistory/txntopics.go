package txnhistory

import (
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// TxnTopics are the topics that the source's coordinators have added to transactions. A coordinator records
// a partition before the producer may write to it, so no other topic got a part of a transaction between
// Since and Until. The zero value proves nothing.
type TxnTopics struct {
	// Names is never modified.
	Names map[string]bool `json:",omitempty"`
	// Since is 0 if the coordinators' records were read from the very first.
	Since, Until types.Millis
}

// participants are the topics that can hold a consistent point back.
type participants struct {
	written  TxnTopics
	consumed map[string]bool
}

func (h *History) participants(written TxnTopics) participants {
	p := participants{written: written, consumed: map[string]bool{}}
	for _, l := range h.Logs {
		for key := range l.LastTxn {
			p.consumed[key.Topic] = true
		}
	}
	return p
}

// isOutside reports whether a partition that has all records up to a time has missed nothing that matters to transactions.
func (p participants) isOutside(topic string, allRecords types.Millis) bool {
	isProven := p.written.Until > 0 && max(allRecords, 0) >= p.written.Since
	return isProven && !p.written.Names[topic] && !p.consumed[topic]
}

// completeAt returns the time up to which such a partition has all that matters to transactions.
func (p participants) completeAt(topic string, allRecords types.Millis) types.Millis {
	if p.isOutside(topic, allRecords) {
		return max(allRecords, p.written.Until)
	}
	return allRecords
}

// AreOutside reports whether partitions with these log ends provably take no part in transactions.
func (h *History) AreOutside(ends map[types.TopicPartition]types.Offset, written TxnTopics) bool {
	p := h.participants(written)
	for tp, end := range ends {
		if !p.isOutside(tp.Topic, h.Samples.of(tp).AbsentAt(end)) {
			return false
		}
	}
	return true
}

// Reach is how far a mirror has got. Its times are -1 if unknown.
type Reach struct {
	// Sampled is the time of the newest sample.
	Sampled types.Millis
	// Records is the result of CompleteAt. Transactions is the same for what matters to transactions.
	Records, Transactions types.Millis
	// Slowest is the topic that determines Transactions.
	Slowest string
}

// Reach compares log ends with the samples.
func (h *History) Reach(ends map[types.TopicPartition]types.Offset, written TxnTopics) Reach {
	read, p := h.CompleteAt(nil), h.participants(written)
	r := Reach{Sampled: h.Samples.Newest(), Records: read, Transactions: read, Slowest: OffsetsTopic}
	for tp, end := range ends {
		at := h.Samples.of(tp).AbsentAt(end)
		r.Records = min(r.Records, at)
		if at = p.completeAt(tp.Topic, at); at < r.Transactions {
			r.Transactions, r.Slowest = at, tp.Topic
		}
	}
	return r
}

// release keeps the partitions that take no part in transactions from holding a point back.
func (p participants) release(parts []mirror.TxnFacts) {
	for i := range parts {
		if f := &parts[i]; !f.HasTransactions() {
			f.CompleteAt = p.completeAt(f.Topic, f.CompleteAt)
		}
	}
}
