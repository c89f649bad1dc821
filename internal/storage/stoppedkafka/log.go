package stoppedkafka

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

const (
	logSuffix   = ".log"
	indexSuffix = ".index"
	epochFile   = "leader-epoch-checkpoint"
)

// ErrUnreadable means that a log's files are damaged, or lack the leader epochs that a truncation needs.
var ErrUnreadable = errors.New("unreadable log")

// Log is one replica.
type Log struct {
	types.TopicPartition
	// TopicID is zero if Kafka has not given the topic an id.
	TopicID types.TopicID
	// Start and End bound the records on this disk. End leaves out a write that a crash has torn.
	Start, End types.Offset
	History    epoch.History

	broker *Broker
	dir    *directory
	path   string
	bases  []types.Offset // of the segments, in order
	// cleaning is set if the cleaner was interrupted while it wrote segments, and swapping if that was afterwards.
	cleaning, swapping bool
}

// Load reads a log's identity, bounds and epochs. Of the records, it reads only those after the last index entry.
func (l *Log) Load() error {
	fsys := l.broker.fs
	names, err := fsys.List(l.path)
	if err != nil {
		return err
	}
	if slices.Contains(names, dirfiles.TimelineFile) {
		return fmt.Errorf("%s belongs to a Tidemark node, which truncates its own logs in a failback", l.path)
	}
	for _, name := range names {
		base, suffix := splitName(name)
		if suffix == logSuffix {
			l.bases = append(l.bases, base)
		}
		l.cleaning = l.cleaning || strings.HasSuffix(suffix, ".cleaned")
		l.swapping = l.swapping || strings.HasSuffix(suffix, ".swap")
	}
	if len(l.bases) == 0 {
		return l.unreadable(errors.New("it has no segment"))
	}
	if err := l.loadTopicID(); err != nil {
		return err
	}
	l.End = l.activeBase()
	err = l.walkSegment(l.End, math.MaxInt64, func(h *batch.Header, _ []byte, _ place) error {
		l.End = h.NextOffset()
		return nil
	})
	if err != nil {
		return err
	}
	l.Start = min(max(l.bases[0], l.dir.starts[l.TopicPartition]), l.End)
	return l.loadHistory()
}

// splitName returns the offset that a file is named after, and the rest of its name. That is empty for other files.
func splitName(name string) (types.Offset, string) {
	const digits = 20
	offset, err := strconv.ParseUint(name[:min(digits, len(name))], 10, 63)
	if err != nil || len(name) < digits {
		return 0, ""
	}
	return types.Offset(offset), name[digits:]
}

func (l *Log) file(base types.Offset, suffix string) string {
	return path.Join(l.path, log.FileName(base, suffix))
}

func (l *Log) unreadable(cause error) error {
	return fmt.Errorf("%w %s: %w", ErrUnreadable, l.path, cause)
}

// readText returns nothing for a missing file.
func (l *Log) readText(file string) ([]byte, error) {
	data, err := vfs.ReadFile(l.broker.fs, path.Join(l.path, file), textFileLimit)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return data, err
}

func (l *Log) loadTopicID() error {
	data, err := l.readText("partition.metadata")
	if err != nil || data == nil {
		return err
	}
	if l.TopicID, err = log.ParsePartitionMetadata(data); err != nil {
		return l.unreadable(err)
	}
	return nil
}

func (l *Log) loadHistory() error {
	data, err := l.readText(epochFile)
	if err != nil || l.Start == l.End {
		return err
	}
	var entries []epoch.Entry
	if len(data) > 0 {
		entries, err = epoch.ParseCheckpoint(data)
	}
	if err == nil {
		l.History, err = epoch.FromEntries(entries)
	}
	if err != nil {
		return l.unreadable(fmt.Errorf("%s: %w", epochFile, err))
	}
	l.History.Reconcile(l.Start, l.End)
	if l.EpochBefore(l.End) != types.NoLeaderEpoch {
		return nil
	}
	endsInOldFormat := false
	err = l.Batches(l.End-1, l.End, func(h *batch.Header, _ []byte) error {
		endsInOldFormat = IsConverted(h)
		return nil
	})
	if err == nil && !endsInOldFormat {
		return l.unreadable(fmt.Errorf("%s has no epoch for offset %d", epochFile, l.End-1))
	}
	return err
}

// EpochBefore returns the leader epoch of the record before an offset, or NoLeaderEpoch if there is none.
func (l *Log) EpochBefore(offset types.Offset) types.LeaderEpoch {
	found, known := l.History.EpochForOffset(offset - 1)
	if !known || offset <= l.Start {
		return types.NoLeaderEpoch
	}
	return found
}

func (l *Log) activeBase() types.Offset { return l.bases[len(l.bases)-1] }

// IsMoving reports whether Kafka was copying the replica to another log directory.
func (l *Log) IsMoving() bool { return l.broker.moving[l.TopicPartition] }

// MayBeCompactedFrom reports whether the cleaner may have dropped a record in favour of one from an offset on.
// It reads only closed segments, but notes its progress only at the end of a pass, which a stop interrupts.
func (l *Log) MayBeCompactedFrom(offset types.Offset, topicIsCompacted bool) bool {
	cleanedTo, wasCleaned := l.dir.cleaned[l.TopicPartition]
	return cleanedTo > offset || offset < l.activeBase() && (topicIsCompacted || wasCleaned || l.cleaning || l.swapping)
}

// LogDir returns the element of log.dirs that has the replica.
func (l *Log) LogDir() string { return l.dir.path }

// IsSwapping reports whether the cleaner was replacing segments. Kafka completes that at its next start.
func (l *Log) IsSwapping() bool { return l.swapping }

// MayBeTieredFrom reports whether tiered storage may have records from an offset on. It takes only closed segments.
// Kafka checkpoints the log start of every tiered partition, and of another only if that lies inside a segment.
func (l *Log) MayBeTieredFrom(offset types.Offset) bool {
	_, listed := l.dir.starts[l.TopicPartition]
	return l.broker.tiering && listed && offset < l.activeBase()
}
