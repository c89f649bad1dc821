package stoppedkafka

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// derivedSuffixes end the names of the files that Kafka computes from a log.
var derivedSuffixes = []string{indexSuffix, ".timeindex", ".txnindex", ".snapshot"}

// Truncation asks that a log end at an offset, where a batch must begin.
type Truncation struct {
	Log *Log
	At  types.Offset
}

// Truncate shortens logs durably. If it is interrupted, each of them is a prefix of what it was, and not too short.
func (b *Broker) Truncate(list []Truncation) error {
	ends := make(map[types.TopicPartition]types.Offset, len(list))
	for _, t := range list {
		ends[t.Log.TopicPartition] = t.At
	}
	for _, d := range b.dirs {
		for _, file := range []string{log.RecoveryPointFile, log.HighWatermarkFile, log.CleanerFile} {
			if err := b.lower(d, file, ends); err != nil {
				return fmt.Errorf("log directory %s: %w", d.path, err)
			}
		}
	}
	return vfs.Each(b.fs, len(list), func(i int) error {
		if err := list[i].Log.truncate(list[i].At); err != nil {
			return fmt.Errorf("truncate %s: %w", list[i].Log.path, err)
		}
		return nil
	})
}

// lower keeps a checkpoint from vouching for the records that will take the place of the removed ones.
func (b *Broker) lower(d *directory, file string, ends map[types.TopicPartition]types.Offset) error {
	lines, err := b.readCheckpoint(d, file)
	changed := false
	for i, line := range lines {
		if end, truncated := ends[line.TopicPartition]; truncated && line.Offset > end {
			lines[i].Offset = end
			changed = true
		}
	}
	if err != nil || !changed {
		return err
	}
	name := path.Join(d.path, file)
	temp, err := writeLike(b.fs, name, log.FormatOffsets(lines), name)
	if err != nil {
		return err
	}
	if err := b.fs.Rename(temp, name); err != nil {
		return err
	}
	return b.fs.SyncDir(d.path)
}

func (l *Log) truncate(at types.Offset) error {
	first, err := l.locate(at)
	if err != nil {
		return err
	}
	for _, base := range slices.Backward(l.bases) {
		if base == first.segment {
			break
		}
		if err := l.removeDurably(l.file(base, logSuffix)); err != nil { // one at a time, so that no hole can arise
			return err
		}
	}
	if l.dir.clean { // Kafka then recovers this segment, and no other
		if err := l.removeDurably(l.file(first.segment, indexSuffix)); err != nil {
			return err
		}
	}
	if err := l.removeDerivedAbove(at); err != nil {
		return err
	}
	file, err := l.broker.fs.OpenReadWrite(l.file(first.segment, logSuffix))
	if err != nil {
		return err
	}
	if err = file.Truncate(first.position); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

// locate finds the batch that begins at an offset.
func (l *Log) locate(offset types.Offset) (found place, err error) {
	begins := false
	err = l.walk(offset, offset+1, func(h *batch.Header, _ []byte, at place) error {
		found, begins = at, h.BaseOffset == offset
		return nil
	})
	if err == nil && !begins {
		err = fmt.Errorf("no batch begins at offset %d", offset)
	}
	return found, err
}

func (l *Log) removeDurably(name string) error {
	if err := l.broker.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return l.broker.fs.SyncDir(l.path)
}

// removeDerivedAbove needs no sync, because Kafka would remove these files too.
func (l *Log) removeDerivedAbove(offset types.Offset) error {
	names, err := l.broker.fs.List(l.path)
	if err != nil {
		return err
	}
	for _, name := range names {
		if base, suffix := splitName(name); base > offset && slices.Contains(derivedSuffixes, suffix) {
			if err := l.broker.fs.Remove(path.Join(l.path, name)); err != nil {
				return err
			}
		}
	}
	return nil
}
