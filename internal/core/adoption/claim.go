package adoption

import (
	"slices"

	"tidemark/internal/core/transaction"
	"tidemark/internal/core/txnhistory"
	"tidemark/internal/core/types"
)

// Producer is a producer of a source, as its request describes it.
type Producer struct {
	TransactionalID string           `json:"transactionalId"`
	ProducerID      types.ProducerID `json:"producerId"`
	Epoch           int16            `json:"epoch"`
	// Ending is set if the outcome of its transaction is needed.
	Ending bool `json:"ending,omitempty"`
	// Bumps is set for transaction version 2, in which each transaction has its own epoch.
	Bumps bool `json:"bumps,omitempty"`
}

// Ending says how a producer's last transaction ended in one partition.
type Ending string

// The endings.
const (
	CommitMarker Ending = "commit"
	AbortMarker  Ending = "abort"
	// Interrupted: the promotion aborted it.
	Interrupted Ending = "interrupted"
	// Unreadable: the marker is no longer in the log, or the partition is still a mirror.
	Unreadable Ending = "unreadable"
	// Unreplicated: the ending is not below the high watermark yet.
	Unreplicated Ending = "unreplicated"
)

// Trace is the last thing that a producer id left in one partition.
type Trace struct {
	types.TopicPartition
	Epoch int16 `json:"epoch"`
	// HasRecords is set if it wrote records in Epoch.
	HasRecords bool   `json:"hasRecords,omitempty"`
	Ending     Ending `json:"ending"`
	// Inherited is set if the ending precedes the source's own promotion, which may have lost records.
	Inherited bool `json:"inherited,omitempty"`
	// Earlier is set if the partition was promoted before the mirror's present generation.
	Earlier bool `json:"earlier,omitempty"`
}

// Evidence is what a cluster knows about one producer after a promotion.
type Evidence struct {
	Generation string
	// PromotedAt is the time of the generation's first promotion.
	PromotedAt types.Millis
	// Instance is nil if the source's state was not read or does not have the transactional id.
	Instance *Instance
	// Final is set if that state was read to its end after the promotion; Reading while it still may be.
	Final, Reading bool

	// The rest is needed only for Producer.Ending.

	// Lossless is set after a switchover, and Consistent after a consistent failover.
	Lossless, Consistent bool
	// Separate is set if some partitions of the source are promoted by another operation, or not at all. They can
	// lack a transaction without a trace of it, so only the source's list of its partitions proves a commit.
	Separate bool
	// Incomplete is set while a partition cannot report.
	Incomplete bool
	// Unreliable is set if the logs may have forgotten the producer, or if its source is ambiguous.
	Unreliable bool
	// Traces has the partitions in which the producer id has reached the producer's epoch.
	Traces []Trace
	// IsMirrored reports whether a partition of the source is meant to be copied to this cluster. It may
	// be too new to have been found, or a failback may have rejected it.
	IsMirrored func(types.TopicPartition) bool
	// IsUnpromoted reports whether such a partition is still being copied.
	IsUnpromoted func(types.TopicPartition) bool
}

// AwaitsLastRead reports whether Decide must wait, because a switchover's final state is still being read.
func (e *Evidence) AwaitsLastRead() bool { return e.Lossless && e.Reading && !e.Final }

// earlyStartMs is how long before a promotion an instance may have started here and still outrank
// the source's. An earlier one belongs to a drill, or to an earlier time as the primary.
const earlyStartMs types.Millis = 300_000

// Decide returns the producer's claim to its transactional id.
func Decide(p Producer, e *Evidence) transaction.Claim {
	c := transaction.Claim{Generation: e.Generation, Since: e.PromotedAt}
	if in := e.Instance; in != nil {
		c.Superseded, c.Timeout, c.SourceStartedBy = in.supersedes(p), in.Timeout, in.StartedBy
		c.Since = max(min(e.PromotedAt, in.StartedBy), e.PromotedAt-earlyStartMs)
	}
	if p.Ending {
		c.Superseded = c.Superseded || e.any(func(t Trace) bool { return t.isOfLaterInstance(p) })
		c.Outcome = outcome(p, e)
	}
	return c
}

// isOfLaterInstance reports whether the trace goes beyond a marker for the producer's own transaction.
func (t Trace) isOfLaterInstance(p Producer) bool {
	ahead := int(t.Epoch) - int(p.Epoch)
	return ahead > 1 || ahead == 1 && (t.HasRecords || !p.Bumps && t.Ending == CommitMarker)
}

func (e *Evidence) any(f func(Trace) bool) bool { return slices.ContainsFunc(e.Traces, f) }

// has reports whether a partition has one of the endings in an epoch.
func (e *Evidence) has(epoch int, endings ...Ending) bool {
	return e.any(func(t Trace) bool { return int(t.Epoch) == epoch && slices.Contains(endings, t.Ending) })
}

func outcome(p Producer, e *Evidence) transaction.Outcome {
	switch {
	case e.Incomplete || e.any(func(t Trace) bool { return t.Ending == Unreplicated }):
		return transaction.Pending
	case e.Unreliable:
		return transaction.InDoubt
	}
	decide := outcomeByOrder
	if p.Bumps {
		decide = outcomeByEpoch
	}
	if o := decide(p, e); o != transaction.Aborted || !e.commitMayArrive(p) {
		return o
	}
	return transaction.InDoubt
}

// commitMayArrive reports whether a partition that is still being copied is known to be part of the transaction.
func (e *Evidence) commitMayArrive(p Producer) bool {
	if commit := e.Instance.committed(p); commit != nil && slices.ContainsFunc(commit.Partitions, e.IsUnpromoted) {
		return true
	}
	return e.any(func(t Trace) bool { return t.Epoch == p.Epoch && t.HasRecords && e.IsUnpromoted(t.TopicPartition) })
}

// outcomeByEpoch is for transaction version 2. The transaction's records have the producer's
// epoch, and its markers the next one.
func outcomeByEpoch(p Producer, e *Evidence) transaction.Outcome {
	next := int(p.Epoch) + 1
	aborted := e.has(next, AbortMarker) || e.any(func(t Trace) bool { return t.Epoch == p.Epoch && t.HasRecords })
	listed, complete := e.markers(p, next)
	atomic := (e.Lossless || e.Consistent) && !e.Separate && !e.any(func(t Trace) bool { return int(t.Epoch) == next && t.Inherited })
	switch {
	case e.any(func(t Trace) bool { return t.Epoch == p.Epoch && t.HasRecords && t.Ending == CommitMarker }):
		return transaction.InDoubt // the source did not use version 2
	case e.has(next, CommitMarker):
		if !aborted && (complete || atomic && !listed) {
			return transaction.Committed
		}
		return transaction.InDoubt
	case e.has(next, Unreadable):
		return transaction.InDoubt
	case !aborted && e.Lossless && complete:
		return transaction.Committed // it had only offsets
	case !aborted && e.Lossless && e.committedOffsets(p):
		return transaction.InDoubt // its offsets were copied without its records
	}
	return transaction.Aborted
}

// markers reports whether the source listed the partitions of the producer's committed transaction,
// and whether all that are mirrored end with a commit marker of the epoch.
func (e *Evidence) markers(p Producer, epoch int) (listed, complete bool) {
	commit := e.Instance.committed(p)
	if commit == nil || len(commit.Partitions) == 0 {
		return false, false
	}
	marked := map[types.TopicPartition]bool{}
	for _, t := range e.Traces {
		marked[t.TopicPartition] = int(t.Epoch) == epoch && t.Ending == CommitMarker
	}
	return true, !slices.ContainsFunc(commit.Partitions, func(tp types.TopicPartition) bool { return e.IsMirrored(tp) && !marked[tp] })
}

// committedOffsets reports whether the source committed group offsets in the producer's transaction.
func (e *Evidence) committedOffsets(p Producer) bool {
	commit := e.Instance.committed(p)
	return commit != nil && slices.ContainsFunc(commit.Partitions, func(tp types.TopicPartition) bool { return tp.Topic == txnhistory.OffsetsTopic })
}

// outcomeByOrder is for older producers, whose transactions share an epoch. A commit marker is
// this transaction's only if no later transaction can have been lost, and is an earlier one's
// only if something shows a later transaction.
func outcomeByOrder(p Producer, e *Evidence) transaction.Outcome {
	epoch := int(p.Epoch)
	mayBeCommitted := e.has(epoch, CommitMarker, Unreadable)
	// Nothing is known about losses before the source became the primary.
	lossless := e.Lossless && (len(e.Traces) == 0 || e.any(func(t Trace) bool { return !t.Inherited }))
	switch {
	case e.any(func(t Trace) bool { return int(t.Epoch) == epoch+1 && t.Ending == AbortMarker && !t.Inherited }):
		return transaction.Aborted // the source's coordinator aborted the epoch's last transaction
	case lossless:
		return outcomeAfterSwitchover(p, e, mayBeCommitted)
	case !mayBeCommitted, e.Consistent && e.has(epoch, Interrupted):
		return transaction.Aborted
	}
	return transaction.InDoubt
}

// outcomeAfterSwitchover relies on all acknowledged records being here: the transaction is the
// producer's last one in the logs, unless it has no records.
func outcomeAfterSwitchover(p Producer, e *Evidence, mayBeCommitted bool) transaction.Outcome {
	epoch, decided := int(p.Epoch), e.Instance.committed(p) != nil
	listed, complete := e.markers(p, epoch)
	switch {
	case e.has(epoch, Interrupted):
		if mayBeCommitted && decided && e.Final {
			return transaction.InDoubt // the switchover overtook some of its markers
		}
		return transaction.Aborted
	case !mayBeCommitted && e.Final && !complete && e.committedOffsets(p):
		return transaction.InDoubt // its offsets were copied without its records
	case !mayBeCommitted && (!e.Final || !complete), e.Final && e.Instance != nil && e.Instance.Commit == nil:
		return transaction.Aborted
	case complete, !listed && !e.Separate && e.has(epoch, CommitMarker) && (e.Instance == nil || decided):
		return transaction.Committed
	}
	return transaction.InDoubt
}
