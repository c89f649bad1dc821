package repair

import (
	"bytes"
	"errors"
	"fmt"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/logread"
)

// ErrOtherRecords means that both logs hold a record at one offset and the two differ.
// Compaction cannot explain that, so nothing is replaced.
var ErrOtherRecords = errors.New("the logs hold different records")

// ownBatches compares ranges of the local log with the upstream's.
type ownBatches struct {
	log *log.Log
	// hasMore is set once a whole batch has been found that the upstream lacks.
	hasMore bool
}

// match reports whether the log's batches in [from, to) are exactly theirs.
func (o *ownBatches) match(theirs []byte, from, to types.Offset) (bool, error) {
	same, their := true, batch.Iterate(theirs)
	more := their.Next()
	own := logread.Scan(o.log, from, o.log.View().LogEnd)
	for ; own.Pos < to && own.Peek() && own.Header.BaseOffset < to; own.Pos = own.Header.NextOffset() {
		for more && their.Header.NextOffset() <= own.Header.BaseOffset {
			same, more = false, their.Next()
		}
		if !more || their.Header.BaseOffset >= own.Header.NextOffset() {
			same, o.hasMore = false, true
			continue
		}
		if !bytes.Equal(own.Raw, their.Raw) {
			if err := sameRecords(own.Raw, their.Raw); err != nil {
				return false, err
			}
			same = false
		}
		more = their.Next()
	}
	if errors.Is(own.Err(), log.ErrDamaged) {
		return false, nil
	}
	return same && !more, own.Err()
}

// sameRecords checks that two versions of a batch agree on the records that both have.
func sameRecords(own, their []byte) error {
	a, b := map[types.Offset]batch.Record{}, map[types.Offset]batch.Record{}
	if err := errors.Join(logread.RecordsOf(own, a), logread.RecordsOf(their, b)); err != nil {
		return err
	}
	first := types.NoOffset
	for offset, x := range a {
		if y, both := b[offset]; both && !logread.SameRecord(&x, &y) && (first < 0 || offset < first) {
			first = offset
		}
	}
	if first >= 0 {
		return fmt.Errorf("%w at offset %d", ErrOtherRecords, first)
	}
	return nil
}
