package partition

import "iter"

// noteAttention keeps the partition among the attended ones while a periodic task has work for it.
func (p *Partition) noteAttention() {
	need := !p.deleted && (p.asks.Load() != idle || p.flushMs.Load() > 0 || p.IsOffline() || p.IsUnprepared())
	if need == p.attended {
		return
	}
	if p.attended = need; need {
		p.env.attended.Store(p, p)
	} else {
		p.env.attended.Delete(p)
	}
}

// attended yields the partitions that are offline, unprepared, flushed by time or watched for
// their ISR. The tasks that run every second look at no others.
func (set *Set) attended() iter.Seq[*Partition] { return set.walk(&set.env.attended) }
