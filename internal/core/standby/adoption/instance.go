// Package adoption decides what a promoted mirror knows about a transactional producer of its
// source: whether it is the newest instance of its transactional id, and what became of its last
// transaction. It is pure. core/transaction acts on the result.
package adoption

import (
	"math"

	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// Instance is the newest producer of one transactional id, as the source's __transaction_state shows it.
type Instance struct {
	// Offset is that of the last record applied.
	Offset types.Offset `json:"offset"`
	// Previous and Next are the producer ids around an epoch overflow, or NoProducer.
	ProducerID types.ProducerID `json:"producerId"`
	Previous   types.ProducerID `json:"previous"`
	Next       types.ProducerID `json:"next"`
	// The instance holds MinEpoch or a later one. It may not have heard of Epoch, the coordinator's.
	Epoch    int16        `json:"epoch"`
	MinEpoch int16        `json:"minEpoch"`
	Timeout  types.Millis `json:"timeout"`
	// StartedBy is a time, on the source's clock, by which the instance had initialized.
	StartedBy types.Millis `json:"startedBy"`
	// Adopted is the producer that the source itself adopted, until that uses its new id.
	Adopted *Producer `json:"adopted,omitempty"`
	// Commit is the newest transaction, if it was committed.
	Commit *Commit `json:"commit,omitempty"`
	// Ongoing are the partitions of the newest transaction while it is undecided.
	Ongoing []types.TopicPartition `json:"ongoing,omitempty"`
	// CommitsOffsets is set once any instance has had consumer offsets in a transaction.
	CommitsOffsets bool `json:"commitsOffsets,omitempty"`
	// Ended is set once this instance has ended a transaction, and Reused once it has begun another.
	Ended  bool `json:"ended,omitempty"`
	Reused bool `json:"reused,omitempty"`
	// Aborted is set if a transaction was aborted in Epoch.
	Aborted bool `json:"aborted,omitempty"`
}

// Commit is a transaction that the source's coordinator decided to commit.
type Commit struct {
	// ProducerID and Epoch are those of its records.
	ProducerID types.ProducerID `json:"producerId"`
	Epoch      int16            `json:"epoch"`
	// Partitions is empty if compaction had removed the record that listed them.
	Partitions []types.TopicPartition `json:"partitions,omitempty"`
}

// lastEpoch is the highest epoch that a producer is given.
const lastEpoch = math.MaxInt16 - 1

// Apply returns the instance after one more record of its transactional id. old is nil for the first.
func Apply(old *Instance, offset types.Offset, m *transaction.Metadata) *Instance {
	in := &Instance{
		Offset: offset, ProducerID: m.ProducerID, Previous: m.PrevProducerID, Next: m.NextProducerID,
		Epoch: m.Epoch, MinEpoch: m.Epoch, Timeout: m.Timeout, StartedBy: m.ActiveAt(),
		CommitsOffsets: m.HasOffsets() || old != nil && old.CommitsOffsets,
	}
	if o := m.Origin; o.Generation != "" && o.ProducerID != types.NoProducer && m.IsUnused() {
		in.Adopted = &Producer{ProducerID: o.ProducerID, Epoch: o.Epoch}
		if o.Outcome == transaction.Committed {
			in.Commit = &Commit{ProducerID: o.ProducerID, Epoch: o.Epoch}
		}
	}
	if m.State == transaction.Empty {
		return in
	}
	follows := old != nil && old.ProducerID == m.ProducerID && int(m.Epoch)-int(old.Epoch) <= 1 && m.Epoch >= old.Epoch
	overflowed := old != nil && old.Next == m.ProducerID && m.Epoch == 0
	if follows || overflowed {
		in.StartedBy, in.Ended, in.Reused, in.Aborted = old.StartedBy, old.Ended, old.Reused, old.Aborted && old.Epoch == m.Epoch
	}
	if m.State == transaction.Ongoing {
		if follows && old.Epoch != m.Epoch { // it has initialized again, and compaction has removed that record
			in.Ended = false
		}
		in.Ongoing, in.Reused = m.Partitions, in.Ended
		return in
	}
	aborts := m.State == transaction.PrepareAbort || m.State == transaction.CompleteAbort
	in.Ended, in.Aborted = true, in.Aborted || aborts && !m.Bumps
	// The end of a transaction raises the epoch in transaction version 2, and so does an abort by
	// the coordinator. Neither means that there is another instance.
	switch {
	case follows:
		in.MinEpoch = max(old.MinEpoch, m.Epoch-1)
	case m.Bumps:
		in.MinEpoch = m.Epoch - 1
	}
	switch {
	case m.State == transaction.CompleteCommit && old != nil && old.Commit != nil && (follows && old.Epoch == m.Epoch || overflowed):
		in.Commit = old.Commit
	case m.State == transaction.PrepareCommit || m.State == transaction.CompleteCommit:
		in.Commit = &Commit{ProducerID: m.ProducerID, Epoch: m.Epoch, Partitions: m.Partitions}
		if m.Bumps {
			in.Commit.Epoch--
		}
	}
	return in
}

// Knows reports whether the producer id is or was this transactional id's.
func (in *Instance) Knows(id types.ProducerID) bool {
	return id == in.ProducerID || id == in.Previous || id == in.Next || in.Adopted != nil && id == in.Adopted.ProducerID
}

// supersedes reports whether the producer is an older instance than this one.
func (in *Instance) supersedes(p Producer) bool {
	if a := in.Adopted; a != nil && a.ProducerID == p.ProducerID {
		return p.Epoch < a.Epoch
	}
	switch p.ProducerID {
	case in.ProducerID:
		return p.Epoch < in.MinEpoch
	case in.Next:
		return false
	case in.Previous: // it may have missed the response that changed its id
		return p.Epoch < lastEpoch || in.Epoch > 0
	}
	return true
}

// committed returns the producer's transaction if it is the source's newest and was committed.
func (in *Instance) committed(p Producer) *Commit {
	if in == nil || in.Commit == nil || in.Commit.ProducerID != p.ProducerID || in.Commit.Epoch != p.Epoch {
		return nil
	}
	return in.Commit
}

// partitions returns those of the newest transaction, as far as they are known.
func (in *Instance) partitions() []types.TopicPartition {
	if in.Commit != nil {
		return in.Commit.Partitions
	}
	return in.Ongoing
}
