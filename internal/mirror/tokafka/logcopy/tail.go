package logcopy

import (
	"cmp"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// History is what is known of two logs before they are compared, in Kafka's offsets: from Floor
// to Trusted they once held the same records, the local ones Shift lower.
type History struct {
	Floor, Trusted, Shift types.Offset
	// Returned is set if a return has written that range, and so has its own producers and markers there.
	// Otherwise the range was mirrored and has equal leader epochs, and the mirror had copied up to Mirrored.
	Returned bool
	Mirrored types.Offset
	// Completed has the mirrored transactions whose commit markers the promotion has written.
	Completed meta.MarkerEpochs
	// IsOriginal is set if no return has written to Kafka since, so that both logs have the producers' own batches.
	IsOriginal bool
}

// Tail is where Kafka's log differs from the local one.
type Tail struct {
	// Offset is Kafka's end if its log is a prefix.
	Offset types.Offset
	// CommittedHere is set if Kafka has lost the commit of a mirrored transaction, and has aborted it or left it open.
	CommittedHere bool
}

// sampleOffsets is how much of the trusted range is compared at first.
const sampleOffsets = 1000

// FindTail compares two logs.
func FindTail(kafka, local Log, h History) (Tail, error) {
	if kafka.Start > h.Trusted {
		if kafka.Start-h.Shift > local.Start {
			return Tail{Offset: h.Trusted}, nil // Kafka has deleted records that cannot be shown to be ours
		}
		h.Trusted = kafka.Start
	}
	// Kafka can keep its leader epoch through a crash, so the epochs alone do not prove that the range is still equal.
	shared := kafka
	shared.Start, shared.End = max(kafka.Start, h.Floor, local.Start+h.Shift), min(kafka.End, h.Trusted)
	found, err := findDifference(shared, local, h)
	if err != nil {
		return Tail{}, err
	}
	agreed := found.differs
	if doubtful := min(agreed, found.doubtful); doubtful < h.Mirrored {
		onlyHere, onlyThere, err := compareOutcomes(kafka, local.below(h.Mirrored), doubtful)
		// Kafka may also have a commit whose marker and records the cleaner has removed here.
		if err != nil || onlyHere || onlyThere && agreed < h.Mirrored {
			return Tail{Offset: doubtful, CommittedHere: onlyHere}, err
		}
	}
	if agreed < shared.End {
		return Tail{Offset: agreed}, nil
	}
	matched, err := matchFrom(kafka, local, agreed, h)
	return Tail{Offset: matched}, err
}

// comparison is the result for a range that both logs hold.
type comparison struct {
	// differs is the first offset that does, or the range's end. records counts the equal ones before it.
	differs types.Offset
	records int
	// doubtful is Kafka's first abort marker after the last equal record whose offset is empty here, or the range's end.
	// It may have taken the place of a lost record.
	doubtful types.Offset
}

// findDifference compares more and more of a range's end, until a record before the first difference is equal.
func findDifference(kafka, local Log, h History) (comparison, error) {
	for distance := types.Offset(sampleOffsets); ; distance *= 8 {
		from := max(kafka.Start, kafka.End-distance)
		found, err := compareShared(kafka, local, from, h)
		if err != nil || found.records > 0 || from == kafka.Start {
			return found, err
		}
	}
}

// compareShared compares the offsets that both logs still hold, from one on.
func compareShared(kafka, local Log, from types.Offset, h History) (comparison, error) {
	c := comparison{differs: kafka.End, doubtful: kafka.End}
	k, l := scan(kafka, from), scan(local, from-h.Shift)
	for k.next() {
		k.consume()
		theirs, own := k.entry(), l.at(k.offset()-h.Shift)
		areOtherMarkers := own.Kind != writeback.Data && theirs.Kind != writeback.Data && own.Producer != theirs.Producer
		switch {
		case k.atFillerRecords():
			k.pos = k.header.NextOffset()
		case k.offset()-h.Shift >= local.End:
			c.differs = local.End + h.Shift
			return c, l.err
		case own.Kind == writeback.Gap && theirs.Kind == writeback.Abort:
			c.doubtful = min(c.doubtful, k.offset())
		case own.Kind == writeback.Gap:
		case areOtherMarkers && h.Returned: // a filler or a stand-in
		case areOtherMarkers, own.Kind != theirs.Kind, !sameContent(k, l, own):
			c.differs = k.offset()
			return c, nil
		case own.Kind == writeback.Data:
			c.records++
			c.doubtful = kafka.End
		}
	}
	return c, cmp.Or(k.err, l.err)
}

// compareOutcomes reports whether a transaction that is open at a divergence is committed in only one of the logs.
// It ignores the markers that the promotion has written.
func compareOutcomes(kafka, mirrored Log, divergence types.Offset) (onlyHere, onlyThere bool, err error) {
	here, err := FindStraddling(mirrored, divergence)
	if err != nil {
		return false, false, err
	}
	there, err := FindStraddling(kafka, divergence)
	return here.hasOthersThan(there), there.hasOthersThan(here), err
}

func (t Straddling) hasOthersThan(other Straddling) bool {
	for producer := range t.first {
		if _, found := other.first[producer]; !found {
			return true
		}
	}
	return false
}

// commitsAnother reports whether Kafka, at the offset of one of the promotion's commit markers, commits a transaction that
// the promotion has not committed.
func (h History) commitsAnother(kafka, own writeback.Entry) bool {
	isOfPromotion := own.Kind == writeback.Commit && h.Completed.Has(own.Producer)
	return isOfPromotion && kafka.Kind == writeback.Commit && !kafka.Filler && !h.Completed.Has(kafka.Producer)
}

// matchFrom returns how far the entries after a divergence mean the same in both logs, with no transaction left open.
func matchFrom(kafka, local Log, divergence types.Offset, h History) (types.Offset, error) {
	shift := h.Shift
	state := writeback.NewLogState(divergence)
	k, l := scan(kafka, divergence), scan(local, divergence-shift)
	for ; k.next() && k.offset() == state.Next && k.offset()-shift < local.End; k.consume() {
		own := l.at(k.offset() - shift)
		mayHaveBeenTombstone := own.Kind == writeback.Gap && k.offset() < h.Mirrored // only later ones are kept for the return
		if mayHaveBeenTombstone || h.commitsAnother(k.entry(), own) || !sameContent(k, l, own) {
			break
		}
		isUnmirroredPlain := own.Kind == writeback.Data && !k.header.IsTransactional() && k.offset() >= h.Mirrored
		if h.IsOriginal && isUnmirroredPlain && !isRetry(k, l) {
			break
		}
		if !state.Match(k.entry(), own, false) {
			break
		}
		state.Advance(k.offset() + 1)
	}
	return state.Clean, cmp.Or(k.err, l.err)
}

// isRetry reports whether one producer has sent the same record to both clusters. Equal contents do not show that.
func isRetry(k, l *scanner) bool {
	a, b := &k.header, &l.header
	isSameProducer := a.HasProducer() && a.ProducerID == b.ProducerID && a.ProducerEpoch == b.ProducerEpoch
	return isSameProducer && a.BaseSequence+k.record().OffsetDelta == b.BaseSequence+l.record().OffsetDelta
}
