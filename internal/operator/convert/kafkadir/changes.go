package kafkadir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"syscall"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// ErrChanged means that Kafka has accepted a write, or that this cannot be ruled out.
var ErrChanged = errors.New("a write has reached Kafka")

// CheckUnchanged returns nil if a directory still has the logs and the metadata that it was written with.
func CheckUnchanged(fsys vfs.FS, dir string, ends Ends) error {
	names := slices.Sorted(maps.Keys(ends))
	err := vfs.Each(fsys, len(names), func(i int) error { return checkEnd(fsys, path.Join(dir, names[i]), ends[names[i]]) })
	if err != nil {
		return err
	}
	return checkMetadata(fsys, path.Join(dir, metadataDir))
}

func checkEnd(fsys vfs.FS, dir string, end types.Offset) error {
	names, err := fsys.List(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %s is gone", ErrChanged, dir)
	}
	for _, name := range names {
		base, suffix := splitName(name)
		if suffix != logSuffix || base < end {
			continue
		}
		info, err := fsys.Stat(path.Join(dir, name))
		if err != nil {
			return err
		}
		if base > end || info.Size > 0 {
			return fmt.Errorf("%w: %s has records from offset %d", ErrChanged, dir, end)
		}
	}
	return err
}

// LogStarts returns the log starts of partitions in a log directory, by the names of their directories. Kafka checkpoints
// only those that lie inside a segment.
func LogStarts(fsys vfs.FS, dir string, partitions []string) (map[string]types.Offset, error) {
	var lines []log.CheckpointLine
	data, err := vfs.ReadFile(fsys, path.Join(dir, log.LogStartFile), 1<<30)
	if err == nil {
		lines, err = log.ParseOffsets(data)
	}
	if vfs.IgnoreAbsent(err) != nil {
		return nil, err
	}
	starts := map[string]types.Offset{}
	for _, line := range lines {
		starts[line.TopicPartition.String()] = line.Offset
	}
	for _, partition := range partitions {
		names, err := fsys.List(path.Join(dir, partition))
		if vfs.IgnoreAbsent(err) != nil {
			return nil, err
		}
		for _, name := range names { // they are sorted
			if base, suffix := splitName(name); suffix == logSuffix {
				starts[partition] = max(starts[partition], base)
				break
			}
		}
	}
	return starts, nil
}

// requested are the metadata records that only a client's request causes.
var requested = []byte{
	topicRecord, partitionRecord, configRecord, removeTopicRecord, delegationTokenRecord,
	scramRecord, removeScramRecord, quotaRecord, aclRecord, removeACLRecord,
}

// checkMetadata looks for such records after the transaction that holds the bootstrap records.
func checkMetadata(fsys vfs.FS, dir string) error {
	names, err := fsys.List(dir)
	if err != nil {
		return vfs.IgnoreAbsent(err) // only the first directory has it
	}
	bootstrapped, next := false, types.Offset(0)
	var scratch batch.Scratch
	for _, name := range names {
		base, suffix := splitName(name)
		if suffix != logSuffix {
			continue
		}
		if base > next {
			return fmt.Errorf("%w, or has run so long that %s no longer shows it", ErrChanged, dir)
		}
		segment, err := vfs.ReadFile(fsys, path.Join(dir, log.FileName(base, suffix)), 1<<31)
		if err != nil {
			return err
		}
		it := batch.Iterate(segment)
		for it.Next() {
			next = it.Header.NextOffset()
			for records := batch.Records(it.Raw, &scratch); !it.Header.IsControl() && records.Next(); {
				value := records.Record.Value // the frame version, then the type
				if len(value) < 2 || bootstrapped && slices.Contains(requested, value[1]) {
					return fmt.Errorf("%w: topics, settings, users, ACLs or quotas were changed", ErrChanged)
				}
				bootstrapped = bootstrapped || value[1] == endTransactionRecord
			}
		}
		if err := it.Err(); err != nil {
			return fmt.Errorf("cannot read %s; start Kafka and stop it cleanly: %w", path.Join(dir, name), err)
		}
	}
	return nil
}

// IsLocked reports whether a broker holds the directory's POSIX record lock, which flock does not see.
func IsLocked(dir string) (bool, error) {
	f, err := os.Open(path.Join(dir, ".lock"))
	if err != nil {
		return false, vfs.IgnoreAbsent(err)
	}
	defer f.Close()
	lock := syscall.Flock_t{Type: syscall.F_WRLCK, Whence: io.SeekStart}
	if err := syscall.FcntlFlock(f.Fd(), syscall.F_GETLK, &lock); err != nil {
		return false, err
	}
	return lock.Type != syscall.F_UNLCK, nil
}
