package truncate

import (
	"errors"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/stoppedkafka"
)

// findSpanning returns the first offsets of the transactions that begin before the tail and commit in it. The standby's
// index of aborted transactions has them, unless it has deleted or compacted those records. Kafka's log is then read
// backwards.
func (c *candidate) findSpanning(found *scan) (map[types.ProducerID]types.Offset, error) {
	if c.response.Last == nil || c.response.Compacted {
		straddling, err := logcopy.FindStraddling(readable(c.log), c.end)
		return straddling.FirstOffsets(), err
	}
	spanning := map[types.ProducerID]types.Offset{}
	for _, open := range c.response.Aborted {
		if kind, ended := found.firstEnd[open.Producer]; ended && kind == batch.Commit {
			spanning[open.Producer] = open.FirstOffset
		}
	}
	return spanning, nil
}

const readBytes = 1 << 20

var errEnoughRead = errors.New("enough has been read")

func readable(l *stoppedkafka.Log) logcopy.Log {
	var buffer []byte
	return logcopy.Log{Start: l.Start, End: l.End, Read: func(from types.Offset) ([]byte, error) {
		buffer = buffer[:0]
		err := l.Batches(from, l.End, func(_ *batch.Header, raw []byte) error {
			buffer = append(buffer, raw...)
			if len(buffer) >= readBytes {
				return errEnoughRead
			}
			return nil
		})
		if errors.Is(err, errEnoughRead) {
			return buffer, nil
		}
		return buffer, err
	}}
}
