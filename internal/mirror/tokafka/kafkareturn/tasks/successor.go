package tasks

import (
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
)

// A topic that has replaced the restored one was created after the restored time, so its records are newer whatever their
// offsets and timestamps. The exceptions are the copies of older records that a restore, a return or a replay has written.

// copiesPerStep is how many offsets are searched for copies at once.
const copiesPerStep = 100_000

// clientSample is how many of the restored log's last offsets show the ids of the source's clients.
const clientSample = 1000

// endOfCopies returns the offset that follows a successor's last copy below the restored end, or else its log start.
// The restored log is empty where it cannot be read.
func endOfCopies(successor, restored logcopy.Log, what *Newer) (types.Offset, error) {
	limit := min(what.RestoredEnd, successor.End)
	if what.Unrelatable {
		return limit, nil
	}
	// A Tidemark source gives its clients ids of one range, which can look like a restore's.
	clients := map[writeback.Producers]bool{}
	sampled := max(restored.Start, restored.End-clientSample)
	err := logcopy.EachBatch(restored, sampled, func(h *batch.Header, _ []byte) error {
		clients[writeback.RangeOf(h.ProducerID)] = true
		return nil
	})
	if err != nil {
		return 0, err
	}
	for to := limit; to > successor.Start; to -= copiesPerStep {
		successor.End = to
		restored.End = min(restored.End, to)
		end, err := lastCopy(successor, restored, max(successor.Start, to-copiesPerStep), what.Own, clients)
		if err != nil || end > 0 {
			return min(end, limit), err
		}
	}
	return successor.Start, nil
}

// lastCopy returns the end of the last batch with a copy from an offset on, or 0. The batches of own are not saved, so they
// do not count. It adds the restored log's producers to clients.
func lastCopy(
	successor, restored logcopy.Log, from types.Offset, own writeback.Producers, clients map[writeback.Producers]bool,
) (end types.Offset, err error) {
	checksums := map[types.Offset]uint32{}
	err = logcopy.EachBatch(restored, max(from, restored.Start), func(h *batch.Header, _ []byte) error {
		checksums[h.BaseOffset] = h.CRC
		clients[writeback.RangeOf(h.ProducerID)] = true
		return nil
	})
	if err != nil {
		return 0, err
	}
	var scratch batch.Scratch
	err = logcopy.EachBatch(successor, from, func(h *batch.Header, raw []byte) (err error) {
		if own != 0 && own.Owns(h.ProducerID) {
			return nil
		}
		checksum, isRestored := checksums[h.BaseOffset]
		isStandIn := writeback.IsStandIn(h.ProducerID) && !clients[writeback.RangeOf(h.ProducerID)]
		isCopy := isStandIn || isRestored && checksum == h.CRC
		if !isCopy {
			isCopy, err = hasReplayedRecord(raw, &scratch)
		}
		if isCopy {
			end = h.NextOffset()
		}
		return err
	})
	return end, err
}

func hasReplayedRecord(raw []byte, scratch *batch.Scratch) (bool, error) {
	it := batch.Records(raw, scratch)
	for it.Next() {
		for _, header := range it.Record.Headers() {
			if header.Key == writeback.HeaderReplayed {
				return true, nil
			}
		}
	}
	return false, it.Err()
}
