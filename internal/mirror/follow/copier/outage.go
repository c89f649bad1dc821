package copier

import (
	"sync"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
)

// outage holds back the retries of a large mirror while the whole source fails, and tests the source
// with one request for all of them. Separate retries would take the CPU that a failover needs.
type outage struct {
	link *host.Link
	// release starts a partition's own backoff.
	release func(*Copier, core.Backoff)

	mu sync.Mutex
	// waiting is empty exactly when no poll is running. It is guarded by mu.
	waiting map[*Copier]core.Backoff
}

func newOutage(link *host.Link) *outage {
	return &outage{link: link, release: (*Copier).retryLater, waiting: map[*Copier]core.Backoff{}}
}

// RetryIfKept wakes a kept copy, because the source lists its partition again.
func (c *Copier) RetryIfKept() {
	if s := c.status.Load(); s != nil && s.Reason == core.SourceTopicGone {
		c.Send(core.RetryNow{})
	}
}

// backOff schedules a partition's next attempt. A kept copy whose deletion is recorded makes none until RetryIfKept.
func (set *Set) backOff(c *Copier, b core.Backoff) {
	if b.Reason == core.SourceTopicGone {
		rec, _ := set.link.Node.Image().Partition(c.id.Topic, c.id.Number)
		if sourceloss.IsKept(nil, c.tp.Topic, rec) && rec.Mirror.KeptSince != 0 {
			return
		}
	}
	set.mu.Lock()
	large := len(set.copiers) > int(set.link.Settings().PromotionBatch)
	set.mu.Unlock()
	mayAffectAll := b.Reason == core.SourceUnreachable || b.Reason == core.SourceAuth || b.Reason == core.OtherCluster || b.Reason == core.SourceTooOld
	if large && mayAffectAll {
		set.outage.hold(c, b)
	} else {
		c.retryLater(b)
	}
}

func (c *Copier) retryLater(b core.Backoff) {
	c.link.After(c.link.Backoff(b.Attempt), func() { c.step(core.BackoffOver{Ticket: b.Ticket}, nil) })
}

// hold keeps a partition waiting while Metadata requests fail for the same reason as it did.
func (o *outage) hold(c *Copier, b core.Backoff) {
	o.mu.Lock()
	first := len(o.waiting) == 0
	if b.Ticket >= o.waiting[c].Ticket { // the dispatches of two steps may overtake each other
		o.waiting[c] = b
	}
	o.mu.Unlock()
	if first {
		o.link.Spawn(o.poll)
	}
}

func (o *outage) poll() {
	for attempt := 1; host.Sleep(o.link.Ctx, o.link.Backoff(attempt)); attempt++ {
		reason := o.test()
		released, more := o.takeAllBut(reason)
		for _, c := range host.InOrder(released, func(c *Copier) types.TopicPartition { return c.tp }) {
			o.release(c, released[c])
		}
		if !more {
			return
		}
	}
}

// test returns the reason for which every lookup would fail now, or "" if the source responds.
func (o *outage) test() core.Reason {
	_, _, err := sourceMetadata(o.link.Ctx, o.link, []string{})
	if err != nil {
		return host.ReasonOf(err)
	}
	return ""
}

// takeAllBut removes the partitions that failed for another reason, and forgets the halted ones.
func (o *outage) takeAllBut(reason core.Reason) (taken map[*Copier]core.Backoff, more bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	taken = map[*Copier]core.Backoff{}
	for c, b := range o.waiting {
		switch {
		case c.halted.Load():
			delete(o.waiting, c)
		case b.Reason != reason:
			taken[c] = b
			delete(o.waiting, c)
		}
	}
	return taken, len(o.waiting) > 0
}
