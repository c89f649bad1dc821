package logcopy

import (
	"cmp"

	"tidemark/internal/core/types"
)

// IdenticalEnd returns the offset at which Kafka's batches stop being the local ones with their leader epochs, or Kafka's
// end. Other batches only ever follow those, so it reads back until it has found an identical one. It returns 0 if both
// logs have some offsets, and none is identical.
func IdenticalEnd(kafka, local Log) (types.Offset, error) {
	lowest := max(kafka.Start, local.Start)
	if lowest >= kafka.End {
		return kafka.End, nil
	}
	for distance := types.Offset(sampleOffsets); ; distance *= 8 {
		from := max(lowest, kafka.End-distance)
		end, err := identicalFrom(kafka, local, from)
		if err != nil || end > from {
			return end, err
		}
		if from == lowest {
			return 0, nil
		}
	}
}

// identicalFrom returns the end of the identical batches from an offset on. If there are none, it returns that offset.
func identicalFrom(kafka, local Log, from types.Offset) (types.Offset, error) {
	k, l := scan(kafka, from), scan(local, from)
	end := from
	for k.batch() {
		theirs, own := &k.header, &l.header
		isSame := l.batch() && theirs.BaseOffset == own.BaseOffset && theirs.CRC == own.CRC &&
			theirs.PartitionLeaderEpoch == own.PartitionLeaderEpoch
		if !isSame || theirs.NextOffset() > kafka.End {
			return end, l.err
		}
		end = theirs.NextOffset()
		k.pos, l.pos = end, end
	}
	return end, cmp.Or(k.err, l.err)
}
