package copier

import (
	"errors"
	"fmt"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
)

// shard is a copier on its shard, as its core.Carrier sees it. data are the records of the fetch that is being handled.
type shard struct {
	c    *Copier
	o    host.Owned
	data []byte
}

func (s shard) Hold(held bool) { s.o.Hold(held) }

func (s shard) Defer(e core.Effect) {
	if p, ok := e.(core.Propose); ok {
		if !p.Background {
			s.c.proposedAt = s.c.now()
		}
		e = proposal{p, s.c.revision}
	}
	s.c.deferred = append(s.c.deferred, e)
}

func (s shard) Apply(e core.Effect, next *core.SetCheckpoint) *core.LogFailed {
	var checkpoint []byte
	if next != nil {
		checkpoint = next.Checkpoint.Format()
	}
	if err := s.c.onLog(s.o, e, checkpoint, s.data); err != nil {
		return &core.LogFailed{Reason: reasonOfLog(err), Detail: err.Error()}
	}
	return nil
}

// proposal is a Propose with the revision of the record that it was made from.
type proposal struct {
	core.Propose
	from meta.Revision
}

// onLog carries out one log effect.
func (c *Copier) onLog(o host.Owned, e core.Effect, checkpoint, data []byte) error {
	before := o.Log().View()
	switch e := e.(type) {
	case core.Cut:
		reason := log.CutReason{Cause: log.Cause(e.Cause), Order: log.OrderedBySource, Note: c.note(e), LeaderHighWatermark: types.NoOffset}
		if e.Cause == core.CauseTimeline {
			reason.Timelines = checkpoint
		}
		if c.rules.CheckpointBeforeCut && checkpoint != nil {
			if err := o.Log().SetTimelineCheckpoint(checkpoint); err != nil {
				return err
			}
		}
		r, err := o.Log().Cut(e.At, reason)
		o.Refresh() // before an append: followers' positions are lowered with the log (R1)
		c.tellCut(o, before, r, reason.Cause, err)
		return err
	case core.Restart:
		reason := log.CutReason{Cause: log.Cause(e.Cause), Order: log.OrderedBySource, Note: "mirror " + c.link.Name + ": whole log", LeaderHighWatermark: types.NoOffset}
		if e.At > before.LogEnd {
			reason.GapOf = c.link.Name
		}
		r, err := o.Log().Restart(e.At, reason)
		o.Refresh()
		if !e.IsRebase { // which would lower the offsets of groups below the log start
			c.tellCut(o, before, r, reason.Cause, err)
		}
		return err
	case core.RaiseLogStart:
		if e.Vouched && !o.MayDelete() {
			return nil // a later fetch response asks again
		}
		if e.Vouched {
			e.At = c.limitLogStart(e.At)
			if e.At <= before.LogStart {
				return nil // the next fetch response asks again
			}
		}
		reason := log.CutReason{Cause: log.CauseLogStart, Order: log.OrderedBySource, Note: "mirror " + c.link.Name + ": the source's log start", LeaderHighWatermark: types.NoOffset}
		r, err := o.Log().RaiseLogStart(e.At, e.Vouched, reason)
		if err == nil && r.KeptID != "" {
			c.tellCut(o, before, r, reason.Cause, nil)
		}
		return err
	case core.SetCheckpoint:
		return o.Log().SetTimelineCheckpoint(e.Checkpoint.Format())
	case core.Append:
		return c.append(o, e, data)
	}
	return nil
}

func (c *Copier) note(e core.Cut) string {
	note := fmt.Sprintf("mirror %s: the source's epoch %d ends at %d", c.link.Name, e.SourceEpoch, e.SourceEnd)
	if e.Cause == core.CauseTimeline {
		note = "mirror " + c.link.Name + ": timeline truncation"
	}
	if e.Anew {
		note += "; the log was compacted past the truncation point, so it is copied again in full"
	}
	return note
}

// tellCut notes a cut: events and metrics, and that group offsets are to follow.
func (c *Copier) tellCut(o host.Owned, before log.View, r log.CutResult, cause log.Cause, err error) {
	if err != nil {
		return
	}
	if r.LogEnd < before.LogEnd {
		o.CutMade()
		c.set.hooks.Truncated(c.id, r.LogEnd)
		c.sights.forget()
	}
	if r.From == r.To {
		return
	}
	n := int64(r.To - r.From)
	c.link.Metrics.Mirror.Cuts.WithLabelValues(c.link.Name, string(cause)).Inc()
	c.link.Metrics.Log.CutRecords.WithLabelValues(string(cause), string(log.OrderedBySource)).Add(float64(n))
	message := fmt.Sprintf("%s: up to %d records (offsets %d to %d) were truncated because of %s, %s; vault entry %s",
		c.tp, n, r.From, r.To-1, cause, status.OrderText(log.OrderedBySource), status.OrNone(r.KeptID))
	if len(r.LostTransactions) > 0 {
		message += fmt.Sprintf("; %d producers' transactions lost their marker", len(r.LostTransactions))
	}
	kind := core.CutDone
	if r.KeptID == "" && r.Bytes > 0 {
		// Only what was never committed anywhere may go unkept, with a full vault (R29).
		kind, message = core.DroppedUnvaulted, message+": the vault is full"
	}
	c.link.Emit(status.Event{
		At: c.now(), Mirror: c.link.Name, Kind: string(kind), Topic: c.tp.Topic, Partition: c.tp.Partition,
		From: r.From, To: r.To, Records: n, VaultID: r.KeptID, OrderedBy: log.OrderedBySource, Message: message,
	})
}

// errRefusedBatch is what the log says of a batch that the reply's headers didn't show to be bad.
var errRefusedBatch = errors.New("the source's batch was rejected")

// append appends the first batches of the reply as they came.
func (c *Copier) append(o host.Owned, e core.Append, data []byte) error {
	size, err := prefixOf(data, e.Batches)
	if err != nil {
		return err
	}
	c.set.noteTransactions(data[:size])
	leader := c.leader.Load()
	if err := o.Log().NoteGaps(data[:size], leader != nil && !leader.isMirror); err != nil {
		return err
	}
	a, err := o.Log().AppendAsFollower(data[:size], e.MaxEpoch)
	mt := c.link.Metrics.Mirror
	mt.Bytes.WithLabelValues(c.link.Name, c.tp.Topic).Add(float64(a.Bytes))
	mt.Batches.WithLabelValues(c.link.Name, c.tp.Topic).Add(float64(a.Batches))
	switch {
	case err != nil:
		return err
	case a.StoppedBy != nil:
		return fmt.Errorf("%w at offset %d: %w", errRefusedBatch, a.NextOffset, a.StoppedBy)
	case a.Batches != e.Batches:
		return fmt.Errorf("%w: %d of %d batches were appended", errRefusedBatch, a.Batches, e.Batches)
	}
	return nil
}

// prefixOf gives the size of the first n batches of b.
func prefixOf(b []byte, n int) (int, error) {
	size := 0
	for range n {
		h, err := batch.ParseHeader(b[size:])
		if err != nil {
			return 0, fmt.Errorf("%w: %w", errRefusedBatch, err)
		}
		if size += h.Size(); size > len(b) {
			return 0, fmt.Errorf("%w: it is incomplete", errRefusedBatch)
		}
	}
	return size, nil
}

// reasonOfLog says which of the machine's reasons an error of the log is.
func reasonOfLog(err error) core.Reason {
	var full *vault.ErrFull
	switch {
	case errors.As(err, &full):
		return core.VaultFull
	case errors.Is(err, log.ErrNoSpace):
		return core.DiskFull
	case errors.Is(err, errRefusedBatch):
		return core.CorruptSource
	default:
		return core.LogOffline
	}
}
