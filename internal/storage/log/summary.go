package log

import (
	"encoding/binary"
	"hash/fnv"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/vfs"
)

// SummaryFile has a digest for each quiet log of a log directory, in the format of the offset checkpoints.
// A digest says that the log ends at its recovery point and knows no transactional producer. It holds only
// while the segments are unchanged, so nothing has to remove it before a write.
const SummaryFile = "quiet-log-checkpoint"

// summaryAge exceeds the resolution of modification times, so that any later write changes them.
const summaryAge = 2 * time.Second

// Summary is what Open would find in a log that knows no transactional producer.
type Summary struct{ Start, End, Cleaned types.Offset }

// Fingerprint identifies a log's segments by their names, sizes and modification times.
type Fingerprint struct {
	// Modified is the latest of those times.
	Modified time.Time

	sum   uint64
	first types.Offset
	bytes int64
}

// TakeFingerprint is given a directory's sorted listing. It returns nil if a segment cannot be examined, or if any file
// shows aborted transactions, damage, unchecked gaps or unfinished work.
func TakeFingerprint(fsys vfs.FS, dir string, names []string) *Fingerprint {
	f, hash := &Fingerprint{first: types.NoOffset}, fnv.New64a()
	for _, name := range names {
		base, suffix, _ := parseFileName(name)
		if suffix != logSuffix {
			if !isOrdinaryFile(name, suffix) {
				return nil
			}
			continue
		}
		info, err := fsys.Stat(join(dir, name))
		if err != nil {
			return nil
		}
		hash.Write(appendInts(nil, int64(base), info.Size, info.ModTime.UnixNano()))
		f.bytes += info.Size
		if f.first == types.NoOffset {
			f.first = base
		}
		if info.ModTime.After(f.Modified) {
			f.Modified = info.ModTime
		}
	}
	if f.first == types.NoOffset {
		return nil
	}
	f.sum = hash.Sum64()
	return f
}

func isOrdinaryFile(name, suffix string) bool {
	switch name {
	case PartitionMetadataFile, epoch.CheckpointFile, TimelineFile, CompactedByFile:
		return true
	}
	return suffix == indexSuffix || suffix == timeSuffix || suffix == snapshotSuffix
}

func appendInts(b []byte, values ...int64) []byte {
	for _, v := range values {
		b = binary.BigEndian.AppendUint64(b, uint64(v))
	}
	return b
}

// digest is never negative, as the checkpoint format requires.
func (f *Fingerprint) digest(topic types.TopicID, end types.Offset) int64 {
	hash := fnv.New64a()
	hash.Write(appendInts(topic[:], int64(f.sum), int64(end)))
	return int64(hash.Sum64() >> 1)
}

// Summary returns that of an unopened log, if a stored digest matches its segments and its checkpoints.
func (f *Fingerprint) Summary(topic types.TopicID, marks Marked, digest int64) (Summary, bool) {
	s := Summary{Start: max(marks.LogStart, f.first), End: marks.RecoveryPoint, Cleaned: max(marks.Cleaned, marks.Evidence)}
	inRange := max(s.Start, s.Cleaned, marks.HighWatermark) <= s.End
	return s, inRange && f.digest(topic, s.End) == digest
}

// Quietness says whether a log can have a summary.
type Quietness int8

const (
	// Quiet logs can.
	Quiet Quietness = iota
	// Settling logs may once they are synced and their last write is old enough.
	Settling
	// Irregular logs cannot until they change.
	Irregular
)

// Summarize (W) returns the digest of a quiet log.
func Summarize(l *Log) (digest int64, q Quietness) {
	if l.marks.recovery < l.marks.end || l.compacting || l.owed != nil {
		return 0, Settling
	}
	transactional := slices.ContainsFunc(l.Producers(), func(p txn.Producer) bool {
		return p.CoordinatorEpoch >= 0 || p.TxnFirstOffset >= 0
	})
	if transactional || l.offline != nil || l.Unchecked() || l.Damage() != nil {
		return 0, Irregular
	}
	names, err := l.fs.List(l.dir)
	if err != nil || slices.ContainsFunc(names, isTemporary) { // the journal's write-back is at work
		return 0, Settling
	}
	f := TakeFingerprint(l.fs, l.dir, names)
	if f == nil || f.bytes != l.size {
		return 0, Irregular
	}
	if time.UnixMilli(int64(l.now())).Sub(f.Modified) < summaryAge {
		return 0, Settling
	}
	return f.digest(l.o.TopicID, l.marks.end), Quiet
}

func isTemporary(name string) bool { return strings.HasSuffix(name, vfs.TempSuffix) }
