package kafkamodel

import (
	"slices"

	"tidemark/internal/core/types"
)

// Clone returns a replica that shares only the batches with r.
func (r *Replica) Clone() *Replica {
	c := *r
	c.Batches, c.history = slices.Clone(r.Batches), slices.Clone(r.history)
	return &c
}

// Epochs returns the leader epoch history, which the caller must not change.
func (r *Replica) Epochs() []EpochStart { return r.history }

// LastEpoch is what a follower sends as its last fetched epoch. It may be one in which it has led without a record.
func (r *Replica) LastEpoch() types.LeaderEpoch {
	if len(r.history) == 0 {
		return types.NoLeaderEpoch
	}
	return r.history[len(r.history)-1].Epoch
}

// BecomeLeader begins an epoch at the log end.
func (r *Replica) BecomeLeader(epoch types.LeaderEpoch) { r.assign(epoch, r.End) }

// Append adds a batch that begins at the log end.
func (r *Replica) Append(b *Batch) {
	if b.Epoch != r.LastEpoch() {
		r.assign(b.Epoch, b.Base)
	}
	r.push(b)
}

// Truncate applies a leader's diverging epoch, as AbstractFetcherThread.getOffsetTruncationState does.
func (r *Replica) Truncate(epoch types.LeaderEpoch, end types.Offset) {
	switch own, ownEnd, isKnown := r.EpochEnd(epoch); {
	case !isKnown:
		r.cutTo(end)
	case own != epoch:
		r.cutTo(ownEnd)
	default:
		r.cutTo(min(ownEnd, end))
	}
}

// Follow catches up with a leader. Like Kafka, it compares only epochs and offsets.
func (r *Replica) Follow(leader *Replica) {
	for r.LastEpoch() >= 0 {
		epoch, end, isKnown := leader.EpochEnd(r.LastEpoch())
		if !isKnown || epoch == r.LastEpoch() && end >= r.End {
			break
		}
		r.Truncate(epoch, end)
	}
	for _, b := range leader.Batches {
		if b.Base == r.End {
			r.Append(b)
		}
	}
}

// FollowGuest is the result of a return with a guest: every replica has exactly the given batches, which are a path from
// offset 0, and a leader is elected in at least the given epoch. No broker may be down.
func (p *Partition) FollowGuest(batches []*Batch, epoch types.LeaderEpoch) {
	for _, b := range batches {
		b.Committed = true
		p.s.index(p, b)
	}
	for i, r := range p.Replicas {
		r.cutTo(0)
		for _, b := range batches {
			r.Append(b)
		}
		r.HighWatermark, r.Leads, p.isr[i] = r.End, -1, true
	}
	p.Epoch = max(p.Epoch, epoch-1)
	p.elect(0, false)
}
