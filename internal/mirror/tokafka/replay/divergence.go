package replay

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vault"
)

// Settings are the destination's topic settings that a replay depends on.
type Settings struct {
	Compact         bool
	DeleteRetention types.Millis
	LogAppendTime   bool
	// Retention is retention.ms if the topic deletes records by their age. It is not positive otherwise, or if it is unknown.
	Retention types.Millis
	// MaxMessageBytes is 0 if it is not known.
	MaxMessageBytes int
}

// isOwnPartition reports whether the records go back to the partition that they came from, or to the one that stands for it.
func (r *Request) isOwnPartition() bool {
	return r.Topic == r.Entry.Topic && (r.Partition == r.Entry.Partition || r.belongs != nil)
}

// knownDivergence returns the request's divergence if it applies to the destination, or nil.
func (r *Request) knownDivergence() *meta.Divergence {
	if d := r.Divergence; d != nil && r.isOwnPartition() && d.TopicID == r.TopicID {
		return d
	}
	return nil
}

// divergence says which of the destination's records are newer than the entry. firstByTime is the lowest offset that
// can hold one, judging by timestamps. It decides only if nothing relates the entry's offsets to the topic's.
func (r *Request) divergence(firstByTime types.Offset) meta.Divergence {
	e := &r.Entry
	d := meta.Divergence{Offset: e.KafkaOffset(e.From)}
	isSameLog := r.TopicID == e.TopicID || e.AtKafka != nil && r.TopicID == e.AtKafka.TopicID
	switch known := r.knownDivergence(); {
	case known != nil:
		d = *known
	case !r.isOwnPartition():
		d = meta.Divergence{Renumbered: true}
	case !isSameLog:
		d = meta.Divergence{Offset: firstByTime, Renumbered: true, Compacted: true}
	case e.AtKafka != nil && e.AtKafka.Renumbered != nil:
		d = meta.Divergence{Offset: min(d.Offset, e.AtKafka.Renumbered.Begin), Renumbered: true}
	case e.Cause == vault.CauseSourceOnly: // its records lie between those that the topic has
		d.Offset = e.To
	case r.WritableFrom != nil: // the entry may lack the start of its tail
		d.Offset = min(d.Offset, *r.WritableFrom)
	}
	if d.At == 0 { // the entry may have been saved long after the histories diverged
		d.At = e.At
		if e.MaxTimestamp > 0 {
			d.At = min(e.At, e.MaxTimestamp)
		}
	}
	return d
}

// deliversInPlace reports whether the records to deliver were saved from the destination, and not removed from it.
func (r *Request) deliversInPlace() bool {
	return r.Deliver && r.isSavedFromDestination()
}

// tailEndHere is TailEnd if the destination is the log that has kept the tail, and otherwise 0.
func (r *Request) tailEndHere() types.Offset {
	isSameLog := r.isSavedFromDestination() || r.Entry.AtKafka == nil && r.knownDivergence() != nil // that note can be damaged
	if r.Partition != r.Entry.Partition || !isSameLog {
		return 0
	}
	return r.TailEnd
}

func (r *Request) isSavedFromDestination() bool {
	e := &r.Entry
	return e.Cause == vault.CauseSourceTail && e.AtKafka != nil && e.AtKafka.TopicID == r.TopicID
}
