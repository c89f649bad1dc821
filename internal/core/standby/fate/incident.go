package fate

import "tidemark/internal/core/meta"

// isRecordOfIncident reports whether the ledger's record ties an entry to the return.
func (f Facts) isRecordOfIncident() bool {
	r, ret := f.Record, f.Return
	switch {
	case r == nil || ret == nil:
		return false
	case r.Kind == meta.LedgerDeleted:
		return r.SavedAt <= ret.OpenedAt
	case r.IsOfConsistentFailover():
		return r.SavedAt <= ret.OpenedAt && covers(ret, r.Topic)
	}
	return r.Return == ret.ID && r.Kind != meta.LedgerLeftover
}

func covers(ret *meta.Return, topic string) bool {
	return ret.Topic(topic) != nil || ret.Deletions.HasTopic(topic)
}

// wasSavedForIncident reports whether a finished return, or the failover before it, has made the entry.
func (f Facts) wasSavedForIncident() bool {
	e, ret := f.Entry, f.Return
	if ret == nil || ret.Phase != meta.ReturnDone || !covers(ret, e.Topic) {
		return false
	}
	since := ret.StartedAt
	if t := ret.Topic(e.Topic); t != nil && t.PromotedAt > 0 {
		since = t.PromotedAt
	}
	switch e.Cause {
	case Tail, Older:
		return since <= e.At && e.At <= ret.OpenedAt
	case Consistent: // it can precede the promotion of the topic's other partitions
		return e.At <= ret.OpenedAt
	}
	return WasCopiedBy(ret, e)
}

// WasCopiedBy reports whether an entry has local records that end where a return's copy to Kafka does. ret may be nil.
func WasCopiedBy(ret *meta.Return, e *Entry) bool {
	t := ret.Topic(e.Topic)
	if t == nil || e.Cause != Returned || e.TopicID != t.ID || e.At < ret.StartedAt {
		return false
	}
	if e.Partition < 0 || int(e.Partition) >= len(t.Partitions) {
		return false
	}
	p := t.Partitions[e.Partition]
	return e.To == p.Verified-p.Map.Shift()
}
