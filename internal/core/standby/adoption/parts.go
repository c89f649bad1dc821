package adoption

import (
	"slices"

	"tidemark/internal/core/transaction"
	"tidemark/internal/core/types"
)

// Parts sorts the partitions of a kept transaction by what has become of it there. Each list is in order.
type Parts struct {
	// It is open in Due and Undecided. For Due, the evidence shows that the source had committed it.
	Due, Undecided []types.TopicPartition
	// Committed are those in which it is committed, or has an outcome that cannot be read.
	Committed []types.TopicPartition
	Aborted   []types.TopicPartition
	// Unmirrored are those outside every mirror, whose part no commit here covers.
	Unmirrored []types.TopicPartition
	// Pending is set while a promoted partition cannot report, and Copying while a part can be in one that is still a mirror.
	Pending, Copying bool
}

// PartsOf needs evidence that was collected with Producer.Ending.
func PartsOf(p Producer, e *Evidence) Parts {
	parts := Parts{
		Pending: factsOf(p, e)&pending != 0,
		Copying: e.Copying && (e.has(int(p.Epoch), Unreadable) || e.Instance != nil && slices.ContainsFunc(e.Instance.partitions(), e.IsUnpromoted)),
	}
	whole, listed := e.committedAtSource(p)
	for _, t := range e.Traces {
		list, ahead := &parts.Committed, int(t.Epoch)-int(p.Epoch)
		switch {
		case ahead == 0 && t.Ending == StillOpen && (whole || t.First && slices.Contains(listed, t.TopicPartition)):
			list = &parts.Due
		case ahead == 0 && t.Ending == StillOpen:
			list = &parts.Undecided
		case ahead == 0 && t.Ending == Interrupted, ahead == 1 && t.Ending == AbortMarker && !t.HasRecords:
			list = &parts.Aborted
		case ahead == 0 && (!t.HasRecords || t.Ending == AbortMarker || t.Ending == Unreplicated):
			continue // nothing of it is committed there so far
		}
		*list = append(*list, t.TopicPartition)
	}
	if in := e.Instance; in != nil && e.IsMirrored != nil && in.ProducerID == p.ProducerID && (in.Epoch == p.Epoch || in.committed(p) != nil) {
		parts.Unmirrored = slices.DeleteFunc(slices.Clone(in.partitions()), e.IsMirrored)
	}
	for _, list := range []*[]types.TopicPartition{&parts.Due, &parts.Undecided, &parts.Committed, &parts.Aborted} {
		*list = transaction.SortedPartitions(*list)
	}
	return parts
}

// committedAtSource finds the source's commit in its state or in a marker, either of which can be mirrored first.
// In transaction version 2, the commit covers the whole epoch. Before that an epoch can have several transactions,
// so only the commit of its first one is recognized, and only in the partitions that the state lists for it.
func (e *Evidence) committedAtSource(p Producer) (whole bool, listed []types.TopicPartition) {
	in := e.Instance
	commit := in.committed(p)
	known := in != nil && in.ProducerID == p.ProducerID
	sameEpoch := known && in.Epoch == p.Epoch
	bumpedMarker := func(t Trace) bool { return t.Epoch-1 == p.Epoch && t.Ending == CommitMarker && !t.HasRecords }
	marker := func(t Trace) bool { return t.Epoch == p.Epoch && t.Ending == CommitMarker && t.HasRecords }
	switch {
	case sameEpoch && in.Aborted:
		return false, nil
	case known && commit != nil && in.Epoch-1 == p.Epoch, e.any(bumpedMarker):
		return true, nil
	case !sameEpoch || in.Reused:
		return false, nil
	case commit != nil:
		return false, commit.Partitions
	case e.any(marker) && !e.has(int(p.Epoch), AbortMarker):
		return false, in.Ongoing
	}
	return false, nil
}

// Open returns the partitions in which the transaction is open.
func (p Parts) Open() []types.TopicPartition {
	return transaction.SortedPartitions(slices.Concat(p.Due, p.Undecided))
}

// MaySplit reports whether the transaction can end committed in some partitions and aborted in others.
func (p Parts) MaySplit() bool {
	mayCommit := len(p.Due)+len(p.Committed) > 0 || p.Pending || p.Copying
	return mayCommit && len(p.Undecided)+len(p.Aborted) > 0 || len(p.Unmirrored) > 0
}

// outcome decides for a transaction that is open in some promoted partition.
func (p Parts) outcome() transaction.Outcome {
	switch {
	case p.Pending, p.Copying:
		return transaction.Pending
	case len(p.Aborted) > 0:
		return transaction.InDoubt
	}
	return transaction.Open
}
