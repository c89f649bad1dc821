package shares

import (
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group/delivery"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// saveTimeoutMs limits how long acknowledgements wait for the coordinator. It outlasts an
// election and stays within clients' request timeouts.
const saveTimeoutMs types.Millis = 10_000

var (
	errMalformed = wire.Errorf(wire.ErrInvalidRequest, "The acknowledgements overlap, are out of order or have a type that the request does not allow.")
	errNotHeld   = wire.Errorf(errcode.InvalidRecordState, "The member does not hold the records: their lock has expired, or the partition's leader has changed.")
	errNoRenewal = wire.Errorf(errcode.InvalidRecordState, "Locks cannot be renewed, because share.renew.acknowledge.enable is false.")
	errNotSaved  = wire.Errorf(wire.ErrRequestTimedOut, "The group's coordinator did not store the acknowledgements in time; the records may be delivered again.")
	errClaimLost = wire.Errorf(wire.ErrNotLeaderOrFollower, "The partition's leader or the group's offsets have changed; the records may be delivered again.")
)

// unsaved is a partition's acknowledgements that wait for a version of its state to be durable.
type unsaved struct {
	result  *api.SharePartitionResult
	claim   *claim
	version uint64
}

// acknowledge applies the request's acknowledgements and waits until they are durable.
func (c *call) acknowledge() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var waiting []unsaved
	for _, p := range c.ShareRequest.Partitions {
		result := c.result(p.PartitionID)
		if len(p.Acknowledgements) == 0 {
			continue
		}
		claim, err := c.apply(p)
		if err != nil {
			result.AcknowledgeErr = err
		} else if !c.Rules.AcksUnsaved {
			waiting = append(waiting, unsaved{result, claim, claim.state.Version()})
		}
	}
	deadline := c.uptime() + saveTimeoutMs
	for _, w := range waiting {
		if err := c.awaitSaved(w, deadline); err != nil {
			w.result.AcknowledgeErr = err
		}
	}
	c.prune()
}

func (c *call) apply(p api.SharePartition) (*claim, error) {
	current, err := c.lookUp(p.PartitionID)
	part := c.session.byID[p.PartitionID]
	switch {
	case err != nil:
		return nil, err
	case !delivery.WellFormed(p.Acknowledgements, c.Renews):
		return nil, errMalformed
	case !c.settings.RenewEnable && !delivery.WellFormed(p.Acknowledgements, false):
		return nil, errNoRenewal
	case part == nil:
		return nil, errNotHeld
	}
	part.checkClaim(current)
	if !part.isLoaded() {
		return nil, errNotHeld
	}
	var code errcode.Code
	now, state, settings := c.uptime(), part.claim.state, c.settings.delivery
	c.change(part.partition, settings, func() {
		state.Expire(now, settings)
		code = state.Acknowledge(now, settings, c.Member, p.Acknowledgements)
	})
	if code != errcode.None {
		return nil, errNotHeld
	}
	return part.claim, nil
}

func (c *call) awaitSaved(w unsaved, deadline types.Millis) error {
	for w.claim.saved < w.version {
		now := c.uptime()
		switch pause := time.Duration(c.retryAt-now) * time.Millisecond; {
		case w.claim.lost:
			return errClaimLost
		case now >= deadline || c.ctx.Err() != nil:
			return errNotSaved
		case pause > 0:
			draining := false
			c.unlocked(func() { draining, _ = clock.Wait(c.ctx, pause, c.Draining) })
			if draining {
				return errNotSaved
			}
		default:
			c.exchange(c.ctx)
		}
	}
	return nil
}
