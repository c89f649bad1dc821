package tasks

import (
	"hash/maphash"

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
	transactions := newCopiedTransactions()
	err = logcopy.EachBatch(restored, max(from, restored.Start), func(h *batch.Header, raw []byte) error {
		checksums[h.BaseOffset] = h.CRC
		clients[writeback.RangeOf(h.ProducerID)] = true
		return transactions.remember(h, raw)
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
			isCopy, err = transactions.includes(h, raw)
		}
		if !isCopy && err == nil {
			isCopy, err = hasReplayedRecord(raw, &scratch)
		}
		if isCopy {
			end = h.NextOffset()
		}
		return err
	})
	return end, err
}

// copiedTransactions recognizes by their records the transactions that were copied through Kafka's coordinator, whose
// producer ids look like those of clients.
type copiedTransactions struct {
	seed    maphash.Seed
	scratch batch.Scratch
	// restored has the hashes of the restored log's transactional records.
	restored map[types.Offset]uint64
	// isCopying says whether a producer's last batch was a copy.
	isCopying map[types.ProducerID]bool
}

func newCopiedTransactions() *copiedTransactions {
	return &copiedTransactions{
		seed: maphash.MakeSeed(), restored: map[types.Offset]uint64{}, isCopying: map[types.ProducerID]bool{},
	}
}

// remember takes a batch of the restored log.
func (c *copiedTransactions) remember(h *batch.Header, raw []byte) error {
	if !h.IsTransactional() || h.IsControl() {
		return nil
	}
	it := batch.Records(raw, &c.scratch)
	for it.Next() {
		c.restored[it.Record.Offset] = hashRecord(c.seed, &it.Record)
	}
	return it.Err()
}

// includes reports whether the successor's next batch has the restored records of its offsets, or ends their transaction.
func (c *copiedTransactions) includes(h *batch.Header, raw []byte) (bool, error) {
	if !h.IsTransactional() || h.IsControl() {
		return h.IsControl() && c.isCopying[h.ProducerID], nil
	}
	isCopy := h.RecordsCount > 0
	it := batch.Records(raw, &c.scratch)
	for isCopy && it.Next() {
		isCopy = c.restored[it.Record.Offset] == hashRecord(c.seed, &it.Record)
	}
	c.isCopying[h.ProducerID] = isCopy
	return isCopy, it.Err()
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

// hashRecord hashes a record's timestamp, key and value.
func hashRecord(seed maphash.Seed, r *batch.Record) uint64 {
	content := [...]uint64{uint64(r.Timestamp), maphash.Bytes(seed, r.Key), maphash.Bytes(seed, r.Value)}
	return maphash.Comparable(seed, content)
}
