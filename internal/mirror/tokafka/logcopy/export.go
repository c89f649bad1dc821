package logcopy

import (
	"cmp"
	"io"
	"slices"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/logread"
)

// Straddling holds the transactions that begin below Kafka's tail and are committed in it. The
// local log has their first records, but a failover has aborted them.
type Straddling struct {
	// Tail is where Kafka's tail begins, and End follows the last commit marker.
	Tail, End types.Offset
	first     map[types.ProducerID]types.Offset
}

// firstLookBack is how many offsets below the tail the search for transactions' beginnings covers at first.
const firstLookBack = 1024

// FindStraddling finds the transactions of Kafka's log that are open at tail and then committed. It reads back only
// as far as they may have begun.
func FindStraddling(kafka Log, tail types.Offset) (found Straddling, err error) {
	found = Straddling{Tail: tail, End: tail}
	commits, err := firstCommits(kafka, tail)
	complete := len(commits) == 0
	for distance := types.Offset(firstLookBack); err == nil && !complete; distance *= 8 {
		from := max(kafka.Start, tail-distance)
		found.first, complete, err = openAtEnd(kafka.below(tail), from, commits)
		complete = complete || from == kafka.Start
	}
	for id := range found.first {
		found.End = max(found.End, commits[id]+1)
	}
	return found, err
}

// firstCommits returns the offset of each producer's first marker from an offset on, if that is a commit and the
// transaction may have begun earlier.
func firstCommits(l Log, from types.Offset) (map[types.ProducerID]types.Offset, error) {
	decided, commits := map[types.ProducerID]bool{}, map[types.ProducerID]types.Offset{}
	s := scan(l, from)
	for ; s.next(); s.pos = s.header.NextOffset() {
		id := s.header.ProducerID
		switch {
		case decided[id] || !s.header.IsTransactional():
		case s.header.IsControl():
			decided[id] = true
			if s.marker.Kind == batch.Commit {
				commits[id] = s.offset()
			}
		case s.header.BaseSequence == 0 && s.header.BaseOffset >= from:
			decided[id] = true
		}
	}
	return commits, s.err
}

// openAtEnd returns the first offsets, from one on, of the given producers' open transactions. complete is set if
// none of these can begin earlier.
func openAtEnd(
	l Log, from types.Offset, producers map[types.ProducerID]types.Offset,
) (first map[types.ProducerID]types.Offset, complete bool, err error) {
	first = map[types.ProducerID]types.Offset{}
	bounded := map[types.ProducerID]bool{}
	s := scan(l, from)
	for ; s.batch(); s.pos = s.header.NextOffset() {
		h := &s.header
		if _, wanted := producers[h.ProducerID]; !wanted || !h.IsTransactional() {
			continue
		}
		if h.IsControl() || h.BaseSequence == 0 {
			bounded[h.ProducerID] = true
		}
		if _, open := first[h.ProducerID]; h.IsControl() {
			delete(first, h.ProducerID)
		} else if !open {
			first[h.ProducerID] = h.BaseOffset
		}
	}
	return first, len(bounded) == len(producers), s.err
}

// Leave leaves out a producer's transaction if it begins below an offset, because it is committed in the local log too.
func (t Straddling) Leave(producer types.ProducerID, below types.Offset) {
	if t.first[producer] < below {
		delete(t.first, producer)
	}
}

// FirstOffsets returns where each producer's transaction begins.
func (t Straddling) FirstOffsets() map[types.ProducerID]types.Offset { return t.first }

// Start returns the first offset of the transactions, or else Tail.
func (t Straddling) Start() types.Offset {
	start := t.Tail
	for _, first := range t.first {
		start = min(start, first)
	}
	return start
}

// ExportTail writes the batches from t.Tail on, after those with which the transactions in t begin.
func ExportTail(w io.Writer, from Log, t Straddling) error {
	err := EachBatch(from.below(t.Tail), t.Start(), func(h *batch.Header, raw []byte) (err error) {
		first, straddles := t.first[h.ProducerID]
		if straddles && h.BaseOffset >= first && h.NextOffset() <= t.Tail {
			_, err = w.Write(raw)
		}
		return err
	})
	if err != nil {
		return err
	}
	from.Start = t.Tail
	return Export(w, from)
}

// Export writes a log's batches.
func Export(w io.Writer, from Log) error {
	return ExportMissing(w, from, Log{}, Straddling{Tail: from.End})
}

// ExportMissing writes the batches below t.Tail that have a record which held lacks at that
// offset, those of the transactions in t, and the markers of their transactions.
func ExportMissing(w io.Writer, from, held Log, t Straddling) error {
	return exportMissing(w, from, held, t, func(_, _ *batch.Header) bool { return false })
}

// ExportMissingOfOther is ExportMissing for the logs of two topics, where equal records can have different outcomes.
func ExportMissingOfOther(w io.Writer, from, held Log, t Straddling) error {
	if t.Tail <= from.Start {
		return ExportMissing(w, from, held, t)
	}
	abortedHere, err := findAborted(held, from.Start)
	var abortedThere abortedRanges
	if err == nil && len(abortedHere) > 0 {
		abortedThere, err = findAborted(from, from.Start)
	}
	if err != nil {
		return err
	}
	differs := func(theirs, own *batch.Header) bool { return abortedHere.has(own) && !abortedThere.has(theirs) }
	return exportMissing(w, from, held, t, differs)
}

// abortedRanges has each producer's aborted transactions in order, from their first offsets to their markers.
type abortedRanges map[types.ProducerID][]batch.Range

func findAborted(l Log, from types.Offset) (abortedRanges, error) {
	found, first := abortedRanges{}, map[types.ProducerID]types.Offset{}
	err := EachBatch(l, from, func(h *batch.Header, raw []byte) error {
		began, isOpen := first[h.ProducerID]
		switch {
		case h.IsControl() && isOpen:
			delete(first, h.ProducerID)
			if marker, err := batch.ParseMarker(raw); err == nil && marker.Kind == batch.Abort {
				found[h.ProducerID] = append(found[h.ProducerID], batch.Range{From: began, To: h.BaseOffset})
			}
		case h.IsTransactional() && !h.IsControl() && !isOpen:
			first[h.ProducerID] = h.BaseOffset
		}
		return nil
	})
	return found, err
}

func (a abortedRanges) has(h *batch.Header) bool {
	ranges := a[h.ProducerID]
	i, _ := slices.BinarySearchFunc(ranges, h.BaseOffset, func(r batch.Range, at types.Offset) int { return cmp.Compare(r.To, at) })
	return i < len(ranges) && ranges[i].From <= h.BaseOffset
}

// exportMissing asks differs about the batches of two equal records.
func exportMissing(w io.Writer, from, held Log, t Straddling, differs func(theirs, own *batch.Header) bool) error {
	s, l := scan(from, from.Start), scan(held, from.Start)
	exported := map[types.ProducerID]bool{} // open transactions, whose markers must follow
	for ; s.batch(); s.pos = s.header.NextOffset() {
		if s.atFillerRecords() {
			continue
		}
		h := &s.header
		first, straddles := t.first[h.ProducerID]
		shared := s.pos < t.Tail
		needed := exported[h.ProducerID] && h.IsControl() || shared && (h.BaseOffset >= held.End || straddles && h.BaseOffset >= first)
		if !needed && shared && !h.IsControl() {
			it := batch.Records(s.raw, &s.scratch)
			for !needed && it.Next() {
				at := it.Record.Offset
				needed = at >= s.pos && at < t.Tail &&
					(l.at(at).Kind != writeback.Data || !logread.SameRecord(&it.Record, l.record()) || differs(h, &l.header))
			}
			s.fail(it.Err())
		}
		if !needed {
			continue
		}
		if delete(exported, h.ProducerID); h.IsTransactional() && !h.IsControl() {
			exported[h.ProducerID] = true
		}
		if _, err := w.Write(s.raw); err != nil {
			return err
		}
	}
	return cmp.Or(s.err, l.err)
}
