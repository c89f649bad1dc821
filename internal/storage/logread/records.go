package logread

import (
	"bytes"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

// RecordsOf decodes whole batches into their records by offset. Control batches
// and batches whose codec is unknown are left out.
func RecordsOf(raw []byte, into map[types.Offset]batch.Record) error {
	for it := batch.Iterate(raw); it.Next(); {
		if it.Header.IsControl() {
			continue
		}
		records := batch.Records(it.Raw, nil)
		for records.Next() {
			into[records.Record.Offset] = records.Record
		}
		if err := records.Err(); err != nil {
			return err
		}
	}
	return nil // a partial batch at the end is what a byte limit leaves
}

// SameRecord reports whether two records are equal but for the batch they are in.
func SameRecord(a, b *batch.Record) bool {
	return a.Timestamp == b.Timestamp && bytes.Equal(a.Key, b.Key) && (a.Key == nil) == (b.Key == nil) &&
		bytes.Equal(a.Value, b.Value) && (a.Value == nil) == (b.Value == nil) &&
		slices.EqualFunc(a.Headers(), b.Headers(), func(x, y batch.RecordHeader) bool {
			return x.Key == y.Key && bytes.Equal(x.Value, y.Value) && (x.Value == nil) == (y.Value == nil)
		})
}
