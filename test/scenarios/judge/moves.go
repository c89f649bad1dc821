package judge

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// Ends holds an offset for each partition, by topic.
type Ends map[string]map[int32]int64

// Set stores a partition's offset.
func (e Ends) Set(topic string, partition int32, offset int64) {
	if e[topic] == nil {
		e[topic] = map[int32]int64{}
	}
	e[topic][partition] = offset
}

// Confirm records that the standby claims to hold everything written so far.
func (l Ledger) Confirm(now time.Time) {
	for _, t := range l {
		for _, p := range t.Partitions {
			p.confirmed, p.forgotten = p.End, 0
			for i := range p.entries {
				if e := &p.entries[i]; e.outcome != Open && e.settled.IsZero() {
					e.settled = now
				}
			}
			for _, commits := range p.commits {
				for i := range commits {
					commits[i].confirmed = commits[i].outcome == Committed
				}
			}
		}
	}
}

// ForgetTransactionsSince records a crash that may have cost the standby its knowledge of the
// transactions that were confirmed after a time. A consistent failover may go back to their first records.
func (l Ledger) ForgetTransactionsSince(since time.Time) {
	for _, t := range l {
		for _, p := range t.Partitions {
			for _, e := range p.entries {
				if e.txn != 0 && (e.settled.IsZero() || e.settled.After(since)) {
					p.forgotten = max(p.forgotten, p.confirmed-e.Offset)
				}
			}
		}
	}
}

// floor is the lowest offset at which a failover may promote the partition.
func (p *Partition) floor(consistent bool) int64 {
	if consistent {
		return p.confirmed - p.forgotten
	}
	return p.confirmed
}

// markOvertaken finds the records that were written after Confirm, and replaced beyond an end.
func (p *Partition) markOvertaken(end int64) {
	last := p.lastWrites(p.End)
	for i := range p.entries {
		e := &p.entries[i]
		e.overtaken = e.Offset >= p.confirmed && last[string(e.Key)].Offset >= end
	}
}

// FailOver returns what the standby must hold after a promotion at the announced ends. It may lose
// only what was written after Confirm. A consistent failover must also keep or drop each transaction
// as a whole, together with its offsets.
func (l Ledger) FailOver(ends Ends, consistent bool) (Ledger, error) {
	after, survives := l.Clone(), map[int]bool{}
	for _, name := range after.Names() {
		for n, p := range after[name].Partitions {
			end, announced := ends[name][int32(n)]
			switch {
			case !announced:
				return nil, fmt.Errorf("%s-%d is not part of the failover", name, n)
			case end > p.End:
				return nil, fmt.Errorf("%s-%d is promoted at offset %d, but the source ends at %d", name, n, end, p.End)
			case end < p.floor(consistent):
				return nil, fmt.Errorf("%s-%d is promoted at offset %d, but was reported complete up to %d", name, n, end, p.floor(consistent))
			}
			for _, e := range p.entries {
				if e.txn == 0 || e.outcome != Committed {
					continue
				}
				kept := e.marker < end
				if elsewhere, seen := survives[e.txn]; consistent && seen && elsewhere != kept {
					return nil, fmt.Errorf("the consistent failover splits transaction %d, which has offset %d of %s-%d", e.txn, e.Offset, name, n)
				}
				survives[e.txn] = kept
			}
			p.markOvertaken(end)
			p.truncate(end)
			p.promoted = end
		}
	}
	for _, t := range after {
		for _, p := range t.Partitions {
			p.failOverCommits(consistent, survives)
			p.optionalMarkers = p.expiredTransactions()
			p.abortOpen()
		}
	}
	return after, nil
}

// truncate drops the records from an offset on, and reopens the transactions whose marker is among them.
func (p *Partition) truncate(end int64) {
	p.entries = slices.DeleteFunc(p.entries, func(e entry) bool { return !e.isBelow(end) })
	for i := range p.entries {
		if e := &p.entries[i]; e.txn != 0 && e.marker >= end {
			e.outcome = Open
		}
	}
	p.End, p.compacted, p.deleted = end, min(p.compacted, end), min(p.deleted, end)
}

// expiredTransactions counts the open transactions whose records may all have been deleted.
func (p *Partition) expiredTransactions() int64 {
	expired := map[int]bool{}
	for _, e := range p.entries {
		if e.outcome == Open {
			expired[e.txn] = e.expired // the last record decides: deletion removes a prefix
		}
	}
	maps.DeleteFunc(expired, func(_ int, gone bool) bool { return !gone })
	return int64(len(expired))
}

func (p *Partition) abortOpen() {
	for i := range p.entries {
		if p.entries[i].outcome == Open {
			p.Decide(p.entries[i].txn, Aborted)
		}
	}
}

func (p *Partition) failOverCommits(consistent bool, survives map[int]bool) {
	for _, commits := range p.commits {
		for i := range commits {
			c := &commits[i]
			c.offset, c.uncertain = min(c.offset, p.End), !c.confirmed
			kept, hasRecords := survives[c.txn]
			if consistent && hasRecords {
				c.uncertain = false
			}
			if c.outcome == Open || consistent && hasRecords && !kept {
				c.outcome = Aborted
			}
			c.txn = 0
		}
	}
}

// AbortOpen aborts every open transaction.
func (l Ledger) AbortOpen() {
	for _, t := range l {
		for _, p := range t.Partitions {
			p.abortOpen()
			for _, commits := range p.commits {
				for i := range commits {
					if commits[i].outcome == Open {
						commits[i].outcome = Aborted
					}
				}
			}
		}
	}
}

// Returned allows gaps for the records that may have expired before a return copied them.
func (t *Topic) Returned(now time.Time) {
	t.age(now)
	for _, p := range t.Partitions {
		for _, e := range p.entries {
			if !e.expired {
				break
			}
			p.filled = e.Offset + 1
		}
	}
}

// AppendTo turns a partition into the result of an append that keeps its offsets, because Kafka's log, old, has no tail.
// If tombstonesForfeited, the operator has accepted that a key comes back if its tombstone has expired here.
func (t *Topic) AppendTo(old *Topic, partition int32, tombstonesForfeited bool, now time.Time) {
	t.age(now)
	old.age(now)
	old.Grow(len(t.Partitions))
	p, kafka := t.Partitions[partition], old.Partitions[partition]
	merged := slices.Clone(kafka.entries)
	for _, e := range p.entries {
		if !e.isBelow(kafka.End) {
			e.forfeited = tombstonesForfeited && e.tombstoneExpired
			merged = append(merged, e)
		}
	}
	p.entries, p.End, p.deleted = merged, max(p.End, kafka.End), kafka.deleted
	p.compacted = max(p.compacted, kafka.compacted)
}

// mayKeepOlderValues reports whether a return may leave a key's older record at Kafka if the newer one has expired here.
func (t *Topic) mayKeepOlderValues(accepted bool) bool { return accepted || !t.HasPolicy("compact") }

// Restored returns what a restore of the topic's present state must hold. Open transactions are
// aborted, groups get a prefix, and no setting is checked or removes a record from now on.
func (t *Topic) Restored(groupPrefix string, now time.Time) *Topic {
	l := Ledger{"": t}.Clone()
	past := l[""]
	past.Returned(now)
	for _, p := range past.Partitions {
		p.optionalMarkers = p.expiredTransactions()
	}
	l.AbortOpen()
	past.Configure(map[string]string{}, now)
	for _, p := range past.Partitions {
		commits := map[string][]commit{}
		for group, list := range p.commits {
			commits[groupPrefix+group] = list
		}
		p.commits = commits
	}
	return past
}

// RaiseOffsets moves the groups that are below a partition's log start up to it.
func (p *Partition) RaiseOffsets(start int64) {
	for _, commits := range p.commits {
		for i := range commits {
			commits[i].offset = max(commits[i].offset, start)
		}
	}
}

// Offset returns a group's last committed position, or NoOffset.
func (p *Partition) Offset(group string) int64 { return acceptable(p.commits[group])[0] }
