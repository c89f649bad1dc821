package shares

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

const (
	// retryMs is the pause after the coordinator has failed or rejected a request.
	retryMs types.Millis = 100
	// checkMs is how long records are acquired under a claim that the coordinator has not confirmed.
	// Without it, a consumer at the end of the log would not notice that the group was reset.
	checkMs types.Millis = 30_000
	// exchangeBytes limits the size of one request to the coordinator.
	exchangeBytes = 1 << 20
)

// group is a share group on this broker.
type group struct {
	*Service
	id    string
	users int // requests and sessions; guarded by the service's lock

	mu         sync.Mutex // guards the following, with the sessions, partitions and claims
	members    map[string]*session
	partitions map[meta.PartitionID]*partition
	// pending are the claims with something to send to the coordinator.
	pending []*claim
	// exchanging is closed when the request to the coordinator ends; nil if there is none.
	exchanging chan struct{}
	retryAt    types.Millis
}

// partition is a partition that sessions of the group use.
type partition struct {
	id       meta.PartitionID
	sessions []*session
	claim    *claim // nil while this broker does not deliver its records
	retryAt  types.Millis
}

// claim is this broker's ownership of a partition's delivery state, within one leader epoch.
type claim struct {
	partition *partition
	led
	owner uint64
	// initial is the start offset if the coordinator has none.
	initial types.Offset
	state   *delivery.Partition // nil until the coordinator has granted the claim
	saved   uint64              // the version of state that is durable
	checkAt types.Millis        // from then on nothing is acquired until the coordinator confirms the claim
	queued  bool
	lost    bool
}

func (p *partition) isLoaded() bool { return p.claim != nil && p.claim.state != nil }

func (c *claim) isUnsaved() bool { return c.state.Version() > c.saved }

func (p *partition) wake() {
	for _, s := range p.sessions {
		s.wake()
	}
}

// dropClaim forgets the delivery state, including who holds which records.
func (p *partition) dropClaim() {
	if p.claim != nil {
		p.claim.lost, p.claim = true, nil
	}
}

// checkClaim drops a claim that was made for another log or leader epoch.
func (p *partition) checkClaim(current led) {
	if p.claim != nil && p.claim.led != current {
		p.dropClaim()
	}
}

func (g *group) attach(id meta.PartitionID, s *session) *partition {
	p := g.partitions[id]
	if p == nil {
		p = &partition{id: id}
		g.partitions[id] = p
	}
	p.sessions = append(p.sessions, s)
	return p
}

func (g *group) detach(p *partition, s *session) {
	p.sessions = slices.DeleteFunc(p.sessions, func(other *session) bool { return other == s })
	if len(p.sessions) == 0 {
		p.dropClaim()
		delete(g.partitions, p.id)
	}
}

func (g *group) enqueue(c *claim) {
	if !c.queued {
		c.queued, g.pending = true, append(g.pending, c)
	}
}

// change runs f on a loaded partition. It queues the state for the coordinator, and wakes the
// fetches if other records have become available.
func (g *group) change(p *partition, s delivery.Settings, f func()) {
	state := p.claim.state
	next, open := state.Next(s)
	f()
	if p.claim.isUnsaved() {
		g.enqueue(p.claim)
	}
	if nextNow, openNow := state.Next(s); openNow && (!open || nextNow != next) {
		p.wake()
	}
}

// exchange sends the pending claims to the coordinator, or waits for the request that is under
// way, so that concurrent acknowledgements share a write. It releases the lock meanwhile.
func (g *group) exchange(ctx context.Context) {
	if done := g.exchanging; done != nil {
		g.unlocked(func() { _, _ = clock.Wait(ctx, clock.Forever, done) })
		return
	}
	claims, req := g.takePending()
	if len(claims) == 0 {
		return
	}
	g.exchanging = make(chan struct{})
	defer func() {
		close(g.exchanging)
		g.exchanging = nil
	}()
	var resp *wire.ShareStateResponse
	var err error
	g.unlocked(func() { resp, err = g.Store(ctx, req) })
	if err != nil || resp.ErrorCode != wire.None || len(resp.States) != len(claims) {
		g.retryAt = g.uptime() + retryMs
		for _, c := range claims {
			g.enqueue(c)
		}
		return
	}
	for i, c := range claims {
		g.confirm(c, req.States[i], resp.States[i])
	}
}

// unlocked runs f without the group's lock.
func (g *group) unlocked(f func()) {
	g.mu.Unlock()
	defer g.mu.Lock()
	f()
}

func (g *group) takePending() (claims []*claim, req *wire.ShareStateRequest) {
	req = &wire.ShareStateRequest{Group: g.id}
	for size := 0; len(g.pending) > 0 && size < exchangeBytes; {
		c := g.pending[0]
		g.pending[0], g.pending, c.queued = nil, g.pending[1:], false
		if c.lost {
			continue
		}
		s := wire.ShareState{TopicID: c.partition.id.Topic, Partition: c.partition.id.Number, LeaderEpoch: c.epoch}
		if c.state == nil {
			// Each attempt has its own owner, so that a delayed one cannot restart the sequence.
			var random [8]byte
			g.Random(random[:])
			c.owner = binary.BigEndian.Uint64(random[:])
			s.Claim, s.Start = true, c.initial
		} else {
			s.Sequence, s.Start, s.Ranges = c.state.Version(), c.state.Start(), c.state.Encode()
		}
		s.Owner = c.owner
		claims, req.States = append(claims, c), append(req.States, s)
		size += len(s.Ranges) + 64
	}
	return claims, req
}

// confirm applies the coordinator's response for one claim.
func (g *group) confirm(c *claim, sent, got wire.ShareState) {
	if c.lost {
		return
	}
	now := g.uptime()
	if got.ErrorCode == wire.None && sent.Claim {
		c.state = c.load(got)
	}
	if got.ErrorCode != wire.None || c.state == nil {
		c.partition.dropClaim()
		c.partition.retryAt = now + retryMs
		return
	}
	if c.checkAt <= now {
		c.partition.wake()
	}
	c.saved, c.checkAt = sent.Sequence, now+checkMs
	if c.isUnsaved() {
		g.enqueue(c)
	}
}

// load returns the stored state without the offsets that an unclean election has since given to
// other records. It returns nil if this broker no longer leads.
func (c *claim) load(stored wire.ShareState) *delivery.Partition {
	_, end, err := c.log.EpochEnd(c.epoch, min(stored.LeaderEpoch, c.epoch))
	if err != nil {
		return nil
	}
	state := delivery.Load(stored.Start, stored.Ranges)
	if end >= 0 {
		state.TruncateTo(end)
	}
	return state
}

// offsetAt returns the result of ListOffsets. A time after the last record gives the high watermark.
func (l led) offsetAt(timestamp types.Millis) (types.Offset, error) {
	a, err := l.log.ListOffset(api.OffsetQuery{Timestamp: timestamp, CurrentLeaderEpoch: l.epoch, Replica: types.NoBroker})
	if err == nil && a.Offset < 0 && timestamp >= 0 {
		return l.offsetAt(api.TimestampLatest)
	}
	return a.Offset, err
}
