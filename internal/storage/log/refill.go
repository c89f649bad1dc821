package log

import (
	"errors"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// Refill is a Repair that only adds batches: those that replace the log's Damage. All intact ones stay.
type Refill struct {
	repair *Repair
	edits  Edits
	// firsts has the first offset of each of the repair's chunks, which rise here.
	firsts []types.Offset
}

// RefillSource identifies a leader from which damaged records can be fetched.
type RefillSource struct {
	Broker types.BrokerID
	Epoch  types.LeaderEpoch
	Local  bool
}

// refillAttempt is a leader that lacked some of the damaged ranges.
type refillAttempt struct {
	from   RefillSource
	damage []OffsetRange
}

// NeedsRefill (R) reports whether the log has damage for which that leader has not been asked.
func (l *Log) NeedsRefill(from RefillSource) bool {
	tried := l.refillTried.Load()
	return l.AwaitsRefill() || l.Damage() != nil && tried != nil && tried.from != from
}

// AwaitsRefill (R) reports whether the log has damage for which no leader has been asked.
func (l *Log) AwaitsRefill() bool {
	damage, tried := l.Damage(), l.refillTried.Load()
	return damage != nil && (tried == nil || !slices.Equal(tried.damage, damage))
}

// GiveUpRefill (R) notes that a leader does not have all of the damaged records either.
func (l *Log) GiveUpRefill(from RefillSource, damage []OffsetRange) {
	l.refillTried.Store(&refillAttempt{from, damage})
}

// StartRefill (W) begins a refill. The caller must call Discard afterwards, whatever happens.
func (l *Log) StartRefill() (*Refill, error) {
	if err := l.usable(); err != nil {
		return nil, err
	}
	_, edits := l.ViewAndEdits()
	repair := l.newRepair(l.BeginCheck())
	repair.refills = true
	return &Refill{repair: repair, edits: edits}, nil
}

// Discard removes what is left of the refill's files.
func (r *Refill) Discard() { r.repair.Discard() }

// Add stores whole batches of a damaged range that follow those of the last call.
func (r *Refill) Add(batches []byte) error {
	first, err := batch.ParseHeader(batches)
	if err != nil {
		return err
	}
	r.firsts = append(r.firsts, first.BaseOffset)
	return r.repair.Prepend(batches)
}

// Assemble builds a copy of the log from its intact batches and the added ones.
func (r *Refill) Assemble() (err error) {
	repair, l := r.repair, r.repair.l
	if err := repair.Prepend(nil); err != nil {
		return err
	}
	repair.staged.copy, _, err = Open(repair.staged.options)
	if err != nil {
		return err
	}
	start := l.View().LogStart
	for repair.next = start; repair.next < repair.End; {
		p, _, err := l.pinFor(repair.next)
		if err != nil {
			return errors.Join(ErrCheckOvertaken, err)
		}
		if p.seg == nil {
			break
		}
		err = l.settled(&p, r.copySegment(&p, start))
		p.seg.release()
		if err != nil {
			return err
		}
		repair.next = p.next
	}
	if err := r.appendAdded(unbounded); err != nil {
		return err
	}
	return repair.CatchUp()
}

func (r *Refill) copySegment(p *pin, start types.Offset) error {
	l := r.repair.l
	if l.isKnownDamage(OffsetRange{max(p.seg.base, start), p.next}) && p.seg.isGone() {
		return nil
	}
	scan, err := p.intactBatches(l.View())
	if err != nil {
		return err
	}
	err = scan.run(func(h *batch.Header, raw []byte) error {
		if err := r.appendAdded(h.NextOffset()); err != nil || h.NextOffset() <= start {
			return err
		}
		return r.appendOnce(h, raw)
	})
	isNew := func(e extent) bool { return e.To > max(e.From, start) && !l.isKnownDamage(e.OffsetRange) }
	if err == nil && slices.ContainsFunc(scan.damaged, isNew) {
		err = &CorruptError{File: p.seg.path(logSuffix), Pos: -1, Reason: "more batches are damaged"}
		l.suspectIfDamaged(err)
	}
	return err
}

// appendAdded appends the added chunks that begin below an offset.
func (r *Refill) appendAdded(below types.Offset) error {
	for ; len(r.firsts) > 0 && r.firsts[0] < below; r.firsts = r.firsts[1:] {
		chunk := r.repair.chunks[len(r.repair.chunks)-len(r.firsts)]
		raw := make([]byte, chunk.size)
		if err := readFull(r.repair.spool, raw, chunk.pos); err != nil {
			return err
		}
		for it := batch.Iterate(raw); it.Next(); {
			if err := r.appendOnce(&it.Header, it.Raw); err != nil {
				return err
			}
		}
	}
	return nil
}

// appendOnce skips a batch that the copy has passed, such as an abort marker that a salvage has rebuilt.
func (r *Refill) appendOnce(h *batch.Header, raw []byte) error {
	if h.NextOffset() <= r.repair.staged.copy.marks.end {
		return nil
	}
	return r.repair.append(raw)
}

// FinishRefill (W) replaces the log's segments by the assembled copy, to which all of that damage has been added.
func (l *Log) FinishRefill(r *Refill, damage []OffsetRange) error {
	if _, edits := l.ViewAndEdits(); edits != r.edits || !slices.Equal(damage, l.Damage()) {
		return ErrCheckOvertaken
	}
	if l.cfg.Compact { // either cleaner may have removed a tombstone that the other log's records need
		if err := l.MarkUnchecked(); err != nil {
			return err
		}
	}
	if err := l.installRepair(r.repair, 0); err != nil {
		return err
	}
	if err := l.pruneDamage(damage...); err != nil {
		return l.refuse("remove damaged batches", err)
	}
	return nil
}
