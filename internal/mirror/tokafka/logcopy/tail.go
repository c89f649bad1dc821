package logcopy

import (
	"cmp"

	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// History is what is known of two logs before they are compared, in Kafka's offsets: from Floor
// to Trusted they once held the same records, the local ones Shift lower.
type History struct {
	Floor, Trusted, Shift types.Offset
	// Returned is set if a return has written that range, and so has its own producers and markers there.
	// Otherwise the range was mirrored and has equal leader epochs, and the mirror had copied up to Mirrored.
	Returned bool
	Mirrored types.Offset
	// Stable is Kafka's last stable offset.
	Stable types.Offset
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
	agreed, records, err := compareShared(shared, local, shared.End-sampleOffsets, h)
	if err == nil && (agreed < shared.End || records == 0) && shared.Start < shared.End-sampleOffsets {
		agreed, _, err = compareShared(shared, local, shared.Start, h)
	}
	if err != nil {
		return Tail{}, err
	}
	if agreed < h.Mirrored && !h.Returned {
		onlyHere, onlyThere, err := compareOutcomes(kafka, local.below(h.Mirrored), agreed, h.Stable < agreed)
		if err != nil || onlyHere || onlyThere {
			return Tail{Offset: agreed, CommittedHere: onlyHere}, err
		}
	}
	if agreed < shared.End {
		return Tail{Offset: agreed}, nil
	}
	matched, err := matchFrom(kafka, local, agreed, h)
	return Tail{Offset: matched}, err
}

// compareShared compares the offsets that both logs still hold, and returns the first that differs.
func compareShared(kafka, local Log, from types.Offset, h History) (agreed types.Offset, records int, err error) {
	k, l := scan(kafka, from), scan(local, from-h.Shift)
	for k.next() {
		k.consume()
		theirs, own := k.entry(), l.at(k.offset()-h.Shift)
		areOtherMarkers := own.Kind != writeback.Data && theirs.Kind != writeback.Data && own.Producer != theirs.Producer
		switch {
		case k.atFillerRecords():
			k.pos = k.header.NextOffset()
		case k.offset()-h.Shift >= local.End:
			return local.End + h.Shift, records, l.err
		case own.Kind == writeback.Gap:
		case areOtherMarkers && h.Returned: // a filler or a stand-in
		case areOtherMarkers, own.Kind != theirs.Kind, !sameContent(k, l, own):
			return k.offset(), records, nil
		case own.Kind == writeback.Data:
			records++
		}
	}
	return kafka.End, records, cmp.Or(k.err, l.err)
}

// compareOutcomes reports whether a transaction that ends after a divergence is committed in only one of the logs.
// undecided is set if Kafka has an open transaction from before it.
func compareOutcomes(kafka, mirrored Log, divergence types.Offset, undecided bool) (onlyHere, onlyThere bool, err error) {
	here, err := FirstOutcomes(mirrored, divergence)
	if err != nil {
		return false, false, err
	}
	there, err := FirstOutcomes(kafka, divergence)
	// The failover has aborted the transactions without a mirrored marker.
	return writeback.CommittedOnlyIn(here, there, undecided), writeback.CommittedOnlyIn(there, here, true), err
}

// FirstOutcomes returns each producer's first marker from an offset on.
func FirstOutcomes(l Log, from types.Offset) (writeback.Outcomes, error) {
	outcomes := writeback.Outcomes{}
	err := EachBatch(l, from, func(h *batch.Header, raw []byte) error {
		if _, found := outcomes[h.ProducerID]; found || !h.IsControl() || h.RecordsCount == 0 {
			return nil
		}
		marker, err := batch.ParseMarker(raw)
		switch marker.Kind {
		case batch.Commit:
			outcomes[h.ProducerID] = writeback.Commit
		case batch.Abort:
			outcomes[h.ProducerID] = writeback.Abort
		}
		return err
	})
	return outcomes, err
}

// matchFrom returns how far the entries after a divergence mean the same in both logs, with no transaction left open.
func matchFrom(kafka, local Log, divergence types.Offset, h History) (types.Offset, error) {
	shift := h.Shift
	ledger := writeback.NewLedger(divergence)
	k, l := scan(kafka, divergence), scan(local, divergence-shift)
	for ; k.next() && k.offset() == ledger.Next && k.offset()-shift < local.End; k.consume() {
		own := l.at(k.offset() - shift)
		mayHaveBeenTombstone := own.Kind == writeback.Gap && k.offset() < h.Mirrored // only later ones are kept for the return
		if mayHaveBeenTombstone || !sameContent(k, l, own) || !ledger.Match(k.entry(), own, false) {
			break
		}
		ledger.Advance(k.offset() + 1)
	}
	return ledger.Clean, cmp.Or(k.err, l.err)
}
