package takeover

import (
	"cmp"
	"fmt"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
)

// follower is what one of Kafka's replicas has shown by its fetches.
type follower struct {
	offset, logStart types.Offset
	// connection is the one on which it has been told to truncate, or 0.
	connection  uint64
	isTruncated bool
}

// contact is a broker's newest fetch in any leader epoch.
type contact struct {
	connection  uint64
	epoch       types.BrokerEpoch
	mayHaveTail bool
}

// Fetch is a replica's request for one partition.
type Fetch struct {
	replica.Request
	LogStart types.Offset
	Broker   types.BrokerID
	// BrokerEpoch changes when the broker restarts.
	BrokerEpoch types.BrokerEpoch
	// Connection is positive, and higher for a connection that was accepted later. A fetch that was sent before a response
	// may arrive after it on an earlier connection.
	Connection uint64
}

// Verdict is the kind of the response to a fetch.
type Verdict int8

// The verdicts.
const (
	// Hold is a response without records or an error. An error would make the replica pause or give up.
	Hold Verdict = iota
	// Truncate is a diverging epoch.
	Truncate
	// Serve allows the standby's records, if the replica's log passes the ordinary epoch rule against them.
	Serve
)

// Respond notes a fetch, and decides the response. The epoch's end is for Truncate.
func (p *Partition) Respond(f Fetch) (Verdict, replica.EpochEnd) {
	if p.State.Leader != Guest || f.LeaderEpoch != p.State.Epoch || !slices.Contains(Real(p.State.Replicas), f.Broker) {
		return Hold, replica.EpochEnd{}
	}
	last, isKnown := p.brokers[f.Broker]
	if f.Connection < last.connection { // its offset may be the end of the tail, which would count as copied
		return Hold, replica.EpochEnd{}
	}
	// Kafka does not sync a truncation, so a broker that has lost power can come back with any part of its tail.
	mayHaveRestarted := f.BrokerEpoch != last.epoch || last.mayHaveTail
	if !isKnown {
		mayHaveRestarted = f.BrokerEpoch < 0 || f.BrokerEpoch != p.Order.Proof.brokerEpoch(f.Broker)
	}
	// Its log start comes from a checkpoint, which may be older than the truncation. A hand-back follows a newer one, and
	// only retention raises a start beyond the old one.
	hasOldStart := p.Order.Lowers(f.LogStart) && f.LogStart <= p.Order.OldStart && p.Order.Goal != HandBack
	mayHaveTail := mayHaveRestarted && (f.Offset <= p.Order.End && f.Offset > p.Order.Cut || hasOldStart)
	if p.brokers == nil {
		p.brokers = map[types.BrokerID]contact{}
	}
	p.brokers[f.Broker] = contact{connection: f.Connection, epoch: f.BrokerEpoch, mayHaveTail: mayHaveTail}
	if p.replicas == nil {
		p.replicas = map[types.BrokerID]*follower{}
	}
	if p.replicas[f.Broker] == nil {
		p.replicas[f.Broker] = &follower{}
	}
	seen := p.replicas[f.Broker]
	seen.offset, seen.logStart = f.Offset, f.LogStart
	seen.isTruncated = f.Offset <= p.Order.Cut && (seen.isTruncated || seen.connection == f.Connection)
	needsRecords := p.Order.Goal == Feed || p.Order.Goal == HandBack && f.Offset != p.Order.Final
	switch {
	case mayHaveTail && needsRecords:
		seen.offset = p.Order.Cut
		return Truncate, replica.EpochEnd{Epoch: max(f.LastEpoch, 0), End: p.Order.Cut}
	case p.Order.Goal != Take && p.hasTruncatedRecords(f) && !p.Rules.IgnoresPromotion:
		seen.offset = types.NoOffset
		return Truncate, replica.EpochEnd{Epoch: max(f.LastEpoch, 0), End: p.Order.Promoted.End}
	case p.Order.Goal != Take && p.obstacle().Text == "", p.Rules.ServesEarly && seen.isTruncated:
		return Serve, replica.EpochEnd{}
	case p.Order.Goal != Take, seen.isTruncated, !p.mayTruncate():
		return Hold, replica.EpochEnd{}
	}
	// With its own last epoch, a replica truncates exactly there. It does so even at its log end, which drops empty epochs.
	seen.connection = f.Connection
	return Truncate, replica.EpochEnd{Epoch: max(f.LastEpoch, 0), End: min(p.Order.Cut, f.Offset)}
}

// hasTruncatedRecords reports whether a replica has mirrored records that the standby's promotion has removed (R40).
func (p *Partition) hasTruncatedRecords(f Fetch) bool {
	promoted := p.Order.Promoted
	return promoted.Epoch > 0 && f.LastEpoch < promoted.Epoch && f.Offset > promoted.End && f.Offset > f.LogStart
}

// mayTruncate reports whether every replica has shown that the vault holds all its records, and none can get others.
func (p *Partition) mayTruncate() bool {
	return p.LeadsAlone() && !p.State.isLeaving() && p.State.Epoch >= p.Order.Epoch && p.obstacle().Text == ""
}

// obstacle says why the replicas of a partition that the guest leads cannot be truncated or served.
func (p *Partition) obstacle() (first Obstacle) {
	for _, id := range Real(p.State.Replicas) {
		seen, o := p.replicas[id], p.Order
		switch {
		case o.Goal != Take && !slices.Contains(o.Proof.Replicas, id):
			return Obstacle{Text: fmt.Sprintf("broker %d has been assigned since the truncation; cancel that, or abort the return", id)}
		case o.Goal != Take:
		case seen == nil:
			first = cmp.Or(first, absence(id))
		case seen.offset > o.End && !p.Rules.CutsUnsaved:
			return Obstacle{Halt: meta.HaltInterference, Text: fmt.Sprintf(
				"its log ends at offset %d on Kafka's broker %d, and at %d in the plan", seen.offset, id, o.End)}
		case o.Lowers(seen.logStart) && seen.logStart > max(o.OldStart, first.LogStart):
			first = Obstacle{LogStart: seen.logStart, Text: fmt.Sprintf("the plan has yet to store its log start on Kafka's broker %d", id)}
		}
	}
	return first
}

func absence(id types.BrokerID) Obstacle {
	return Obstacle{Text: fmt.Sprintf(
		"Kafka's broker %d does not fetch from the guest; check that it runs and can reach it, and is not throttled", id)}
}

// firstAbsence names a replica that keeps a partition from being complete. The others still get records.
func (p *Partition) firstAbsence() Obstacle {
	for _, id := range Real(p.State.Replicas) {
		if p.replicas[id] == nil {
			return absence(id)
		}
	}
	return Obstacle{}
}

// Proof exists once every assigned replica has fetched again after its truncation.
func (p *Partition) Proof() Proof {
	replicas := Real(p.State.Replicas)
	isUnproved := func(id types.BrokerID) bool { return !p.replicas[id].isTruncated }
	if p.Order.Goal != Take || !p.mayTruncate() || slices.ContainsFunc(replicas, isUnproved) {
		return Proof{}
	}
	proof := Proof{Replicas: replicas, Epoch: p.State.Epoch}
	for _, id := range replicas {
		proof.BrokerEpochs = append(proof.BrokerEpochs, p.brokers[id].epoch)
	}
	return proof
}

// Forget drops what a replica has shown, because it has stopped fetching.
func (p *Partition) Forget(id types.BrokerID) { delete(p.replicas, id) }

// Copied returns the lowest log end of the replicas that are being fed, or types.NoOffset if one is not fetching.
func (p *Partition) Copied() types.Offset {
	lowest := types.NoOffset
	for i, id := range Real(p.State.Replicas) {
		seen := p.replicas[id]
		if seen == nil || !slices.Contains(p.Order.Proof.Replicas, id) {
			return types.NoOffset
		}
		if i == 0 || seen.offset < lowest {
			lowest = seen.offset
		}
	}
	return lowest
}
