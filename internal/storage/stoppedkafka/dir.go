package stoppedkafka

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

const (
	identityFile = "meta.properties"
	// tieringCache exists in the first log directory of a broker with tiered storage.
	tieringCache = "remote-log-index-cache"
	// futureSuffix ends the name of a replica's copy while Kafka moves it to another log directory.
	futureSuffix  = "-future"
	textFileLimit = 256 << 20
)

// Broker is the locked log directories of one broker.
type Broker struct {
	ClusterID string
	ID        types.BrokerID
	// Logs are its replicas. Load must be called before one is used.
	Logs []*Log

	fs      vfs.FS
	dirs    []*directory
	tiering bool
	moving  map[types.TopicPartition]bool
}

// directory is one element of log.dirs.
type directory struct {
	path string
	lock io.Closer // nil if a reader found no lock file
	// clean is set after a clean stop, when Kafka checks no segment at its next start.
	clean           bool
	starts, cleaned map[types.TopicPartition]types.Offset
}

// Open locks a broker's log directories until Close, and lists their replicas. With readOnly it changes no file.
func Open(fsys vfs.FS, paths []string, readOnly bool) (*Broker, error) {
	b := &Broker{fs: fsys, moving: map[types.TopicPartition]bool{}}
	for _, dir := range paths {
		if err := b.add(dir, readOnly); err != nil {
			return nil, errors.Join(fmt.Errorf("log directory %s: %w", dir, err), b.Close())
		}
	}
	seen := map[types.TopicPartition]string{}
	for _, l := range b.Logs {
		if other, twice := seen[l.TopicPartition]; twice {
			err := fmt.Errorf("%s and %s are the same partition; name each log directory once", other, l.path)
			return nil, errors.Join(err, b.Close())
		}
		seen[l.TopicPartition] = l.path
	}
	return b, nil
}

// Paths returns the log directories.
func (b *Broker) Paths() (paths []string) {
	for _, d := range b.dirs {
		paths = append(paths, d.path)
	}
	return paths
}

// Close releases the locks.
func (b *Broker) Close() (err error) {
	for _, d := range b.dirs {
		if d.lock != nil {
			err = errors.Join(err, d.lock.Close())
		}
	}
	return err
}

func (b *Broker) add(dir string, readOnly bool) error {
	if err := b.identify(dir); err != nil {
		return err
	}
	d := &directory{path: dir}
	var err error
	if d.lock, err = lock(b.fs, dir, readOnly); err != nil {
		return err
	}
	b.dirs = append(b.dirs, d)
	if d.starts, err = b.readOffsets(d, log.LogStartFile); err != nil {
		return err
	}
	if d.cleaned, err = b.readOffsets(d, log.CleanerFile); err != nil {
		return err
	}
	names, err := b.fs.List(dir)
	if err != nil {
		return err
	}
	d.clean = slices.Contains(names, dirfiles.CleanShutdownFile)
	b.tiering = b.tiering || slices.Contains(names, tieringCache)
	for _, name := range names {
		if moved, isFuture := strings.CutSuffix(name, futureSuffix); isFuture {
			if tp, ok := parsePartition(strings.TrimSuffix(moved, path.Ext(moved))); ok {
				b.moving[tp] = true
			}
		} else if tp, ok := parsePartition(name); ok {
			b.Logs = append(b.Logs, &Log{TopicPartition: tp, broker: b, dir: d, path: path.Join(dir, name)})
		}
	}
	return nil
}

// identify reads whose directory it is, which must be the broker of the earlier ones.
func (b *Broker) identify(dir string) error {
	identity, found, err := dirfiles.ReadMetaProperties(b.fs, dir)
	switch {
	case err != nil:
		return err
	case !found:
		return fmt.Errorf("it has no %s; name the directories in the broker's log.dirs", identityFile)
	case len(b.dirs) > 0 && (identity.ClusterID != b.ClusterID || identity.NodeID != b.ID):
		return fmt.Errorf("it belongs to broker %d of cluster %s, and %s to broker %d of cluster %s; "+
			"run the command once for each broker", identity.NodeID, identity.ClusterID, b.dirs[0].path, b.ID, b.ClusterID)
	}
	b.ClusterID, b.ID = identity.ClusterID, identity.NodeID
	return nil
}

// parsePartition reads the name of a replica's directory. It rejects those of deleted and stray ones.
func parsePartition(name string) (types.TopicPartition, bool) {
	dash := strings.LastIndexByte(name, '-')
	number, err := strconv.ParseUint(name[dash+1:], 10, 31)
	return types.TopicPartition{Topic: name[:max(dash, 0)], Partition: int32(number)}, dash > 0 && err == nil
}

// readCheckpoint reads one of a directory's offset checkpoints. Kafka creates them empty.
func (b *Broker) readCheckpoint(d *directory, file string) ([]log.CheckpointLine, error) {
	data, err := vfs.ReadFile(b.fs, path.Join(d.path, file), textFileLimit)
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(data) == 0 {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	lines, err := log.ParseOffsets(data)
	if err != nil {
		return nil, fmt.Errorf("%s: %w; start and stop the broker, so that it writes the file again", file, err)
	}
	return lines, nil
}

func (b *Broker) readOffsets(d *directory, file string) (map[types.TopicPartition]types.Offset, error) {
	lines, err := b.readCheckpoint(d, file)
	offsets := make(map[types.TopicPartition]types.Offset, len(lines))
	for _, line := range lines {
		offsets[line.TopicPartition] = line.Offset
	}
	return offsets, err
}
