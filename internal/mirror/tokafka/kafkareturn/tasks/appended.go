package tasks

import (
	"io"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/vault"
)

// After an aborted append, Kafka has the first tail and then copies of the local records at shifted offsets. Both differ from
// the local log at their offsets, but neither is an older record.

// appendFilter takes one batch per write, and drops those of such a tail that are saved, and the copies of local records.
type appendFilter struct {
	io.Writer
	// shifts is empty if the copies were renumbered.
	shifts meta.OffsetMap
	local  logcopy.Log
	// saved has the checksums of the tails' batches, by their offsets.
	saved map[types.Offset]uint32
	// isOpen has the producers whose transactions are written in part, so that their markers must follow.
	isOpen map[types.ProducerID]bool
}

// withoutAppended returns w itself unless an aborted return has appended to the partition.
func (v *Visit) withoutAppended(w io.Writer, ret *meta.Return, topic *meta.ReturnTopic, local logcopy.Log) io.Writer {
	at := slices.IndexFunc(ret.Earlier, func(t meta.ReturnTopic) bool {
		return t.KafkaID == topic.KafkaID && int(v.Partition) < len(t.Partitions) && len(t.Partitions[v.Partition].Map) > 0
	})
	if at < 0 {
		return w
	}
	f := &appendFilter{Writer: w, local: local, saved: map[types.Offset]uint32{}, isOpen: map[types.ProducerID]bool{}}
	if earlier := ret.Earlier[at]; !earlier.Renumber {
		f.shifts = earlier.Partitions[v.Partition].Map
	}
	for _, e := range v.Env.VaultWriter.EntriesOf(v.TopicPartition) {
		if e.Cause != vault.CauseSourceTail || e.AtKafka == nil || e.AtKafka.TopicID != topic.KafkaID {
			continue
		}
		_ = v.Env.VaultWriter.Batches(e.ID, func(h *batch.Header, raw []byte) error { // what is unreadable is saved again
			err := batch.VerifyCRC(raw)
			if err == nil {
				f.saved[h.BaseOffset] = h.CRC
			}
			return err
		})
	}
	return f
}

func (f *appendFilter) Write(raw []byte) (int, error) {
	h, err := batch.ParseHeader(raw)
	if err != nil {
		return 0, err
	}
	checksum, isSaved := f.saved[h.BaseOffset]
	isHeld := isSaved && checksum == h.CRC || f.isCopy(&h)
	if h.IsControl() {
		isHeld = !f.isOpen[h.ProducerID]
	}
	if isHeld {
		return len(raw), nil
	}
	f.isOpen[h.ProducerID] = h.IsTransactional() && !h.IsControl()
	return f.Writer.Write(raw)
}

// isCopy reports whether an append has written a batch, and the local log still has its offsets. The plan has compared them.
func (f *appendFilter) isCopy(h *batch.Header) bool {
	end := f.local.End
	for _, s := range slices.Backward(f.shifts) {
		if shift := s.To - s.From; h.BaseOffset >= s.To {
			return h.BaseOffset-shift >= f.local.Start && h.NextOffset()-shift <= end
		}
		end = min(end, s.Above)
	}
	return false
}
