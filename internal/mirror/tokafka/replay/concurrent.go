package replay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
)

// Kafka has no conditional write, so a producer can write a key between a replay's last read and its own write.
// The replay finds that by reading on, and appends the producer's record once more. A local Log prevents it.

// HeaderRepeats is the last header of such a record. Its value is the entry's id, "@" and the original's offset.
const HeaderRepeats = "tidemark.repeats"

const (
	// transactionWait is how long a replay waits for a transaction that has written one of its keys.
	transactionWait = 75 * time.Second
	transactionPoll = 100 * time.Millisecond
	// maxRepeatRounds limits how often in a row a producer may get ahead of a repeated record.
	maxRepeatRounds = 20
)

func lastHeader(r *kgo.Record, key string) string {
	for _, h := range slices.Backward(r.Headers) {
		if h.Key == key {
			return string(h.Value)
		}
	}
	return ""
}

// repeatedOffset returns the offset of the record that a replay of the request's entry has repeated.
func repeatedOffset(r *Request, rec *kgo.Record) (types.Offset, bool) {
	if len(rec.Headers) == 0 || rec.Headers[len(rec.Headers)-1].Key != HeaderRepeats {
		return 0, false
	}
	text, ours := strings.CutPrefix(lastHeader(rec, HeaderRepeats), r.Entry.ID+"@")
	offset, err := strconv.ParseInt(text, 10, 64)
	return types.Offset(offset), ours && err == nil
}

// comparedTo returns the HeaderCompared that the last replay has given a record, or never.
func comparedTo(rec *kgo.Record) types.Offset {
	at := len(rec.Headers) - originHeaders - 1
	if at < 0 || rec.Headers[at].Key != HeaderCompared {
		return never
	}
	offset, err := strconv.ParseInt(string(rec.Headers[at].Value), 10, 64)
	if err != nil {
		return never
	}
	return types.Offset(offset)
}

func (k *keyIndex) readOn(ctx context.Context, d destination) error {
	_, last, err := d.scan(ctx, k.next, k.observe)
	if err == nil {
		k.skipTo(last + 1)
	}
	return err
}

// catchUp reads to the destination's end, and on until the transactions that have written a key by then have ended.
func (k *keyIndex) catchUp(ctx context.Context, d destination) error {
	err := k.readOn(ctx, d)
	end, deadline := k.next, time.Now().Add(transactionWait)
	for err == nil {
		producer, isOpen := k.openBelow(end)
		if !isOpen {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("producer %d has written keys of the entry in a transaction that is still open", producer)
		}
		if err := clock.Sleep(ctx, transactionPoll); err != nil {
			return err
		}
		err = k.readOn(ctx, d)
	}
	return err
}

func (k *keyIndex) openBelow(end types.Offset) (producer int64, found bool) {
	for producer, records := range k.open {
		if records[0].at < end {
			return producer, true
		}
	}
	return 0, false
}

// repeatOverwritten appends again the newest record of each key that this replay or an interrupted one has overwritten. In a
// topic that is not compacted, it leaves the keys alone whose order the operator has waived.
func (k *keyIndex) repeatOverwritten(ctx context.Context, d destination, out *Result) error {
	replayed, since := out.Replayed, out.FirstOffset
	if k.request.Settings.Compact {
		since = 0
	} else if replayed == 0 && k.request.Local != nil {
		return nil
	} else if replayed == 0 {
		since = never
	}
	defer func() { out.Replayed, out.Repeated = replayed, out.Replayed-replayed }() // the destination counts both
	for range maxRepeatRounds {
		if err := k.catchUp(ctx, d); err != nil {
			return err
		}
		originals := map[types.Offset]types.Offset{} // by the offset to read them from
		for _, state := range k.keys {
			if state.isOverwritten() && (state.replayedAt >= since || state.newest >= state.racedFrom) {
				originals[state.newestAt] = state.newest
			}
		}
		if len(originals) == 0 {
			return nil
		}
		if err := k.repeat(ctx, d, originals); err != nil {
			return err
		}
	}
	return errors.New("cannot keep the newest values of keys that producers are writing; pause those producers")
}

func (k *keyIndex) repeat(ctx context.Context, d destination, originals map[types.Offset]types.Offset) error {
	var records []*kgo.Record
	_, _, err := d.scan(ctx, slices.Min(slices.Collect(maps.Keys(originals))), func(s stored) {
		original, wanted := originals[types.Offset(s.Offset)]
		if !wanted {
			return
		}
		mark := kgo.RecordHeader{Key: HeaderRepeats, Value: fmt.Appendf(nil, "%s@%d", k.request.Entry.ID, original)}
		records = append(records, &kgo.Record{
			Topic: k.request.Topic, Partition: k.request.Partition, Key: s.Key, Value: s.Value, Timestamp: s.Timestamp,
			Headers: append(slices.Clip(s.Headers), mark),
		})
	})
	if err != nil {
		return err
	}
	if len(records) < len(originals) {
		return errors.New("compaction has removed values that producers wrote during the replay; have them written again")
	}
	for _, record := range records {
		if err := d.write(ctx, record); err != nil {
			return err
		}
	}
	return d.flush(ctx)
}
