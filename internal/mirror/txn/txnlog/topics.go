package txnlog

import (
	"maps"

	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
)

// maxTopics bounds the names that a reader keeps, and that each frame of its checkpoint repeats.
const maxTopics = 10_000

// topicLog collects the topics of the source's transactions.
type topicLog struct {
	txnhistory.TxnTopics
	// Unbroken is false if a record may have been missed since Until, as it is in the checkpoint of an older release.
	Unbroken bool
}

func (l *topicLog) add(partitions []types.TopicPartition) {
	for _, tp := range partitions {
		if l.Names[tp.Topic] {
			continue
		}
		if len(l.Names) >= maxTopics {
			l.Unbroken = false
			return
		}
		names := map[string]bool{tp.Topic: true}
		maps.Copy(names, l.Names)
		l.Names = names
	}
}

// MarkRead notes that a Poll between two times has reached the end of the topic.
func (r *Reader) MarkRead(began, ended types.Millis) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.Topics.Unbroken {
		r.Topics.Since, r.Topics.Unbroken = ended, true
	}
	r.Topics.Until = began
	if len(r.Topics.Names) >= maxTopics { // an open transaction may have a topic that found no room
		r.Topics.Until = 0
	}
}

// TxnTopics returns the topics that the source's transactions have written to.
func (r *Reader) TxnTopics() txnhistory.TxnTopics {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.Topics.TxnTopics
}
