package adoption

import (
	"slices"

	"tidemark/internal/core/transaction"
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
	// StillOpen: the promotion kept it, and it has not ended.
	StillOpen Ending = "open"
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
	// First is set if a transaction that is StillOpen has the epoch's first records in the partition.
	First bool `json:"first,omitempty"`
	// Inherited is set if the ending precedes the source's own promotion, which may have lost records.
	Inherited bool `json:"inherited,omitempty"`
	// Earlier is set if the partition was promoted before the mirror's present generation.
	Earlier bool `json:"earlier,omitempty"`
}

// Evidence is what a cluster knows about one producer after a promotion.
type Evidence struct {
	Generation string
	// Siblings are the generations of all promoted mirrors of that generation's source.
	Siblings []string
	// PromotedAt is the time of the generation's first promotion.
	PromotedAt types.Millis
	// Instance is nil if the source's state was not read or does not have the transactional id.
	Instance *Instance
	// Final is set if that state was read to its end after the promotion; Reading while it still may be.
	Final, Reading bool
	// HasEvicted is set if ids were dropped at the limit, so that an unknown one may have a newer instance.
	HasEvicted bool

	// The rest is needed only for Producer.Ending.

	// Lossless is set after a switchover, and Consistent after a consistent failover.
	Lossless, Consistent bool
	// Copying is set while a mirror of the source runs, so that more of the transaction can arrive.
	Copying bool
	// Incomplete is set while a partition cannot report.
	Incomplete bool
	// Unreliable is set if the logs may have forgotten the producer, or if its source is ambiguous.
	Unreliable bool
	// Traces has the partitions in which the producer id has reached the producer's epoch.
	Traces []Trace
	// IsMirrored reports whether a partition of the source is meant to be copied to this cluster. It may
	// be too new to have been found, or a failback may have rejected it.
	IsMirrored func(types.TopicPartition) bool
	// IsUnpromoted reports whether such a partition is still being copied, or will be once it is found.
	IsUnpromoted func(types.TopicPartition) bool
}

// AwaitsLastRead reports whether Decide must wait, because a switchover's final state is still being read.
func (e *Evidence) AwaitsLastRead() bool { return e.Lossless && e.Reading && !e.Final }

// earlyStartMs is how long before a promotion an instance may have started here and still outrank
// the source's. An earlier one belongs to a drill, or to an earlier time as the primary.
const earlyStartMs types.Millis = 300_000

// Decide returns the producer's claim to its transactional id.
func Decide(p Producer, e *Evidence) transaction.Claim {
	c := transaction.Claim{Generation: e.Generation, Siblings: e.Siblings, Since: e.PromotedAt, Superseded: e.HasEvicted}
	if in := e.Instance; in != nil {
		c.Superseded, c.Timeout, c.SourceStartedBy = in.supersedes(p), in.Timeout, in.StartedBy
		c.Since = max(min(e.PromotedAt, in.StartedBy), e.PromotedAt-earlyStartMs)
	}
	if p.Ending {
		c.Superseded = c.Superseded || e.any(func(t Trace) bool { return t.isOfLaterInstance(p) })
		c.Outcome, _ = factsOf(p, e).decide()
		if parts := PartsOf(p, e); len(parts.Due)+len(parts.Undecided) > 0 {
			c.Open, c.Outcome = parts.Open(), parts.outcome()
			c.Decided = c.Outcome == transaction.Open && len(parts.Undecided) == 0
		}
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
