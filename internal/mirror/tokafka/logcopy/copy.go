package logcopy

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// Reasons why a partition's copy stops.
const (
	Interference = "RETURN_INTERFERENCE"
	Mismatch     = "RETURN_MISMATCH"
	Unreadable   = "RETURN_UNREADABLE"
)

// ErrTurnOver means that a copy has made way for other partitions. It is no failure, and the next call continues.
var ErrTurnOver = errors.New("its turn is over")

// Stop is a failure that a retry does not cure.
type Stop struct{ Reason, Detail string }

func (s *Stop) Error() string { return s.Reason + ": " + s.Detail }

// Kafka is the partition that is written.
type Kafka interface {
	Appender
	// Log returns the partition once everything in it is replicated.
	Log() (Log, error)
	DeleteBefore(types.Offset) error
	// Owns reports whether a producer belongs to this return.
	Owns(types.ProducerID) (bool, error)
}

// Appender extends a log. After an error, a write may or may not have happened. Its own methods are called
// only while the Stream has nothing in flight.
type Appender interface {
	Stream
	// Begin starts a transaction at the log end, with an idle producer and an epoch that no
	// earlier transaction had.
	Begin(*writeback.LogState) (types.ProducerID, int16, error)
	// End returns when a transaction's marker is in the log.
	End(batch.Marker) error
	// Fill uses up between one and n offsets at the log end, invisibly to consumers.
	Fill(l *writeback.LogState, n types.Offset) (types.Offset, error)
	// Elapsed returns the time since a fixed moment.
	Elapsed() time.Duration
}

// Copy is the progress of one partition. Call Resume before Write, and again after any error.
type Copy struct {
	Plan      meta.ReturnPartition
	Producers writeback.Producers
	// Compacted is set if replicas of the local log may have different gaps.
	Compacted bool
	// BatchBytes bounds the batches that are merged from smaller ones.
	BatchBytes int
	// Pipelined lets filler markers be sent without waiting, and stand for the commits in a run of transactions.
	// It needs the permission to write markers.
	Pipelined bool
	// FillerRecords is set for the copy below Plan.Sparse. Another Copy, with other Producers, writes the rest.
	FillerRecords bool
	// Attempt should rise with each attempt. It is the coordinator epoch of the markers, so a
	// marker that is sent again fences its delayed original.
	Attempt int32
	// Progress is called after each step.
	Progress func()
	// IsTurnOver, if set, reports whether Write should end with ErrTurnOver. It does that within a transaction only if
	// the log has no gaps and NeverTimesOut is set, because no coordinator knows the transaction.
	IsTurnOver    func() bool
	NeverTimesOut bool

	Written, Verified writeback.LogState
	// Records counts the records that were found equal.
	Records int64
	// BacklogGaps rises while gaps below the plan's goal are being filled.
	BacklogGaps int64
	// Added is the size of the verified batches beyond the plan's goal.
	Added   int64
	inStep  bool         // Written describes Kafka's log
	padding bool         // Written has not reached the first record
	cleaned types.Offset // no filler record is left below it
	// unmatched has the newest transactional batches at Kafka whose offsets are empty here.
	unmatched []unmatchedBatch
}

// Position returns the offsets up to which Kafka's log has been written and verified.
func (c *Copy) Position() (written, verified types.Offset) {
	if c.padding {
		return c.Written.Next, c.Plan.Begin
	}
	return max(c.Written.Next, c.Verified.Next), c.Verified.Clean
}

// Resume finds out where Kafka's log stands. kafka is its present range.
func (c *Copy) Resume(k Kafka, kafka, local Log) error {
	if c.inStep && kafka.End == c.Written.Next {
		return nil
	}
	c.inStep = false
	first := max(c.Plan.Begin, c.Plan.Trim)
	if kafka.End < c.Plan.Begin {
		return &Stop{Interference, fmt.Sprintf("Kafka's log was truncated from offset %d to %d", c.Plan.Begin, kafka.End)}
	}
	if c.Plan.Sparse > 0 && !c.FillerRecords {
		first = c.Plan.Sparse + 1
		if kafka.End < first {
			return &Stop{Interference, fmt.Sprintf("Kafka's log was truncated from offset %d to %d", first, kafka.End)}
		}
	}
	if c.Verified.Open == nil || kafka.End < c.Verified.Next {
		c.Verified, c.Records, c.Added = writeback.NewLogState(first), 0, 0
		c.unmatched = nil
	}
	if c.Plan.Trim > c.Plan.Begin && kafka.Start < c.Plan.Trim {
		c.padding = true
		if err := c.pad(k, kafka); err != nil {
			return err
		}
	}
	c.padding = false
	if err := c.Verify(k, kafka, local); err != nil {
		return err
	}
	if err := c.checkUnmatched(local); err != nil {
		return err
	}
	c.Written, c.inStep = c.Verified.Clone(), true
	if c.Pipelined {
		c.Written.FenceFillers(c.Producers)
	}
	return nil
}

// Verify reads Kafka's log to kafka.End and compares it with the local log, offset by offset.
func (c *Copy) Verify(k Kafka, kafka, local Log) error {
	v, shift := &c.Verified, c.Plan.Map.Shift()
	theirs, ours := scan(kafka, v.Next), scan(local, v.Next-shift)
	for checked := types.NoOffset; theirs.next() && theirs.offset() == v.Next; theirs.pos = v.Next {
		if h := &theirs.header; h.BaseOffset != checked {
			if owned, err := k.Owns(h.ProducerID); err != nil || !owned {
				return cmp.Or(err, foreign(h))
			}
			checked, v.Producers[h.ProducerID] = h.BaseOffset, theirs.after(v.Producers[h.ProducerID])
			if h.NextOffset() > c.Plan.Goal {
				c.Added += int64(len(theirs.raw)) * int64(h.NextOffset()-max(h.BaseOffset, c.Plan.Goal)) / int64(h.LastOffsetDelta+1)
			}
			c.Progress()
		}
		own := ours.at(v.Next - shift)
		next, equal := v.Next+1, false
		if c.FillerRecords && theirs.atFillerRecords() {
			next, equal = theirs.header.NextOffset(), c.matchFillerRecords(&theirs.header, ours)
		} else if c.FillerRecords && c.Plan.PlainFillers && theirs.atPlainFillers() {
			next, equal = theirs.header.NextOffset(), c.matchPlainFillers(&theirs.header, ours)
		} else if ours.err == nil {
			equal = v.Next-shift < local.End && c.matches(theirs, ours, own)
		}
		if ours.err != nil {
			return ours.err
		}
		if !equal {
			err := &Stop{Mismatch, fmt.Sprintf("Kafka has %s at offset %d that does not match offset %d here (%s)", theirs.entry().Kind, v.Next, v.Next-shift, own.Kind)}
			v.Open, c.inStep = nil, false // a retry starts over
			return err
		}
		v.Advance(next)
	}
	if theirs.err == nil && v.Next < kafka.End {
		return &Stop{Interference, fmt.Sprintf("offset %d was removed at Kafka before it could be verified", v.Next)}
	}
	return theirs.err
}

func (c *Copy) matches(theirs, ours *scanner, own writeback.Entry) bool {
	at, entry := theirs.offset(), theirs.entry()
	if entry.Filler && own.Kind == writeback.Data {
		return c.Compacted // the previous local leader had already compacted this record away
	}
	if c.Verified.Open[entry.Producer] == writeback.FillerRecords { // it must never be committed
		delete(c.Verified.Open, entry.Producer)
		return entry.Kind == writeback.Abort && c.Verified.IsBlank(own)
	}
	removed := c.Compacted || at-c.Plan.Map.Shift() < ours.log.Start
	if !sameContent(theirs, ours, own) || !c.Verified.Match(entry, own, removed) {
		return false
	}
	if own.Kind == writeback.Data {
		c.Records++
		c.unmatched = nil
	} else if entry.Kind == writeback.Data && entry.Transactional {
		c.noteUnmatched(theirs)
	}
	return true
}

// maxUnmatched is far more than the batches that can be in flight behind a marker.
const maxUnmatched = 1024

// unmatchedBatch is a batch at Kafka, with the first of its records whose offsets are empty here.
type unmatchedBatch struct {
	base  types.Offset
	first fingerprint
}

func (c *Copy) noteUnmatched(theirs *scanner) {
	n, base := len(c.unmatched), theirs.header.BaseOffset
	if n == 0 || c.unmatched[n-1].base != base {
		c.unmatched = append(c.unmatched[max(0, n+1-maxUnmatched):], unmatchedBatch{base, fingerprintOf(theirs.record())})
	}
}

// fingerprint is a record without its offset and headers.
type fingerprint struct {
	timestamp  types.Millis
	key, value [sha256.Size]byte
}

func fingerprintOf(r *batch.Record) fingerprint {
	return fingerprint{r.Timestamp, sha256.Sum256(r.Key), sha256.Sum256(r.Value)}
}

// checkUnmatched fails if the next record to write is at Kafka already. It has then taken the offset of a rejected marker,
// and only passes for a removed record because that marker has been removed here since.
func (c *Copy) checkUnmatched(local Log) error {
	if len(c.unmatched) == 0 || len(c.Verified.Open) == 0 {
		return nil
	}
	s := scan(local, c.Verified.Next-c.Plan.Map.Shift())
	for s.next() && s.header.IsControl() {
		s.consume()
	}
	if !s.next() {
		return s.err
	}
	next := fingerprintOf(s.record())
	if slices.ContainsFunc(c.unmatched, func(b unmatchedBatch) bool { return b.first == next }) {
		return &Stop{Mismatch, fmt.Sprintf("Kafka has the record of offset %d here at a lower offset", s.offset())}
	}
	return s.err
}

// markerFor returns the marker that ends a producer's open transaction.
func (c *Copy) markerFor(id types.ProducerID, state writeback.ProducerState, kind batch.MarkerKind) batch.Marker {
	return batch.Marker{Kind: kind, ProducerID: id, ProducerEpoch: state.Epoch, CoordinatorEpoch: max(state.CoordinatorEpoch, c.Attempt)}
}

func foreign(h *batch.Header) error {
	who := "without a producer id"
	if h.HasProducer() {
		who = fmt.Sprint("producer id ", h.ProducerID)
	}
	return &Stop{Interference, fmt.Sprintf("another writer (%s) appended to Kafka at offset %d", who, h.BaseOffset)}
}
