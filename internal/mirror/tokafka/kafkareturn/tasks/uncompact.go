package tasks

import (
	"io"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/storage/batch"
)

// originals is a history.Originals.
type originals interface {
	From(types.Offset) (*batch.Header, []byte)
}

// exportUncompacted writes a log's batches, together with the records that compaction has removed from it and that
// the history of a local topic still has. That topic is a copy of the log, or zero if there is none.
func (v *Visit) exportUncompacted(w io.Writer, l logcopy.Log, local types.TopicID) error {
	if v.Env.Past == nil || local.IsZero() {
		return logcopy.Export(w, l)
	}
	past := v.Env.Past.Originals(meta.PartitionID{Topic: local, Number: v.Partition})
	defer past.Close()
	filler := &gapFiller{out: w, past: past, next: l.Start}
	if err := logcopy.Export(filler, l); err != nil {
		return err
	}
	return filler.fillBelow(l.End)
}

// gapFiller takes one batch per write. It only adds records, so nothing depends on the history being complete.
type gapFiller struct {
	out  io.Writer
	past originals
	next types.Offset
}

func (f *gapFiller) Write(raw []byte) (int, error) {
	h, err := batch.ParseHeader(raw)
	if err != nil {
		return 0, err
	}
	if err := f.fillBelow(h.BaseOffset); err != nil {
		return 0, err
	}
	fullest := raw
	if h.IsCompacted() {
		if original, bytes := f.past.From(f.next); original != nil && isFullerVersion(original, &h) {
			fullest = bytes
		}
	}
	f.next = h.NextOffset()
	_, err = f.out.Write(fullest)
	return len(raw), err
}

// fillBelow writes the history's batches that fit between the last batch and an offset.
func (f *gapFiller) fillBelow(end types.Offset) error {
	for f.next < end {
		h, raw := f.past.From(f.next)
		if h == nil || h.NextOffset() > end {
			return nil
		}
		if _, err := f.out.Write(raw); err != nil {
			return err
		}
		f.next = h.NextOffset()
	}
	return nil
}

// isFullerVersion reports whether compaction has made one batch from the other, by removing records.
func isFullerVersion(original, compacted *batch.Header) bool {
	return original.BaseOffset == compacted.BaseOffset && original.LastOffsetDelta == compacted.LastOffsetDelta &&
		original.PartitionLeaderEpoch == compacted.PartitionLeaderEpoch && original.ProducerID == compacted.ProducerID &&
		original.RecordsCount > compacted.RecordsCount
}
