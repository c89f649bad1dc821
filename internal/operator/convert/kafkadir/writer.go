package kafkadir

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"

	"tidemark/internal/core/epoch"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

// PropertiesFile is the broker's configuration, in its first log directory.
const PropertiesFile = "server.properties"

const (
	logSuffix      = ".log"
	indexSuffix    = ".index"
	timeSuffix     = ".timeindex"
	txnSuffix      = ".txnindex"
	snapshotSuffix = ".snapshot"
)

// Writer fills one new log directory. Link and Generate may be called concurrently.
type Writer struct {
	fs  vfs.FS
	dir string

	mu    sync.Mutex // guards the following
	logs  []writtenLog
	files []string // not synced yet
}

type writtenLog struct {
	tp                  types.TopicPartition
	start, end, cleaned types.Offset
}

// NewWriter creates the directory, and removes what an earlier attempt has left there.
func NewWriter(fsys vfs.FS, dir string) (*Writer, error) {
	if err := fsys.RemoveAll(dir); err != nil {
		return nil, err
	}
	return &Writer{fs: fsys, dir: dir}, fsys.MkdirAll(dir)
}

// Link gives Kafka a log whose files do not change during the call, and whose last segment is closed or empty.
// Kafka continues in a new segment, so it writes to no shared file unless it truncates below the view's end.
// producers replaces the log's producer state at its end, unless it is nil.
func (w *Writer) Link(from string, view log.View, tp types.TopicPartition, id types.TopicID, producers *txn.State) error {
	dir := path.Join(w.dir, tp.String())
	names, err := w.fs.List(from)
	if err == nil {
		err = w.fs.MkdirAll(dir)
	}
	if err != nil {
		return err
	}
	var size int64
	for _, name := range names {
		base, suffix := splitName(name)
		var linked int64
		switch {
		case strings.HasSuffix(suffix, ".swap"):
			err = fmt.Errorf("%s is part of an unfinished compaction", path.Join(from, name))
		case suffix == snapshotSuffix && base == view.LogEnd && producers != nil: // a write would change the shared file
		case suffix == snapshotSuffix && base <= view.LogEnd:
			err = w.link(from, dir, name, base > view.RecoveryPoint)
		case suffix == logSuffix && base < view.LogEnd:
			linked, err = w.linkSegment(from, dir, base, names, view.RecoveryPoint < view.LogEnd)
		}
		if err != nil {
			return err
		}
		size += linked
	}
	if size != view.Size {
		return fmt.Errorf("the segments in %s have %d bytes, and the log has %d", from, size, view.Size)
	}
	if producers != nil {
		err = w.write(path.Join(dir, log.FileName(view.LogEnd, snapshotSuffix)), producers.EncodeSnapshot())
		if err != nil {
			return err
		}
	}
	epochs := slices.DeleteFunc(view.History.Entries(), func(e epoch.Entry) bool { return e.Start >= view.LogEnd })
	cleaned := min(max(view.Cleaned, view.LogStart), view.LogEnd)
	return w.endLog(writtenLog{tp: tp, start: view.LogStart, end: view.LogEnd, cleaned: cleaned}, id, epochs)
}

// splitName returns an empty suffix for a name that does not begin with an offset.
func splitName(name string) (base types.Offset, suffix string) {
	digits, _, _ := strings.Cut(name, ".")
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return 0, ""
	}
	return types.Offset(n), name[len(digits):]
}

func (w *Writer) linkSegment(from, dir string, base types.Offset, names []string, unsynced bool) (size int64, err error) {
	info, err := w.fs.Stat(path.Join(from, log.FileName(base, logSuffix)))
	if err != nil {
		return 0, err
	}
	for _, suffix := range []string{logSuffix, indexSuffix, timeSuffix, txnSuffix} {
		name := log.FileName(base, suffix)
		if _, exists := slices.BinarySearch(names, name); exists {
			err = w.link(from, dir, name, unsynced)
		} else if suffix == indexSuffix { // without it, Kafka would rebuild the shared indexes in place
			err = w.write(path.Join(dir, name), nil)
		}
		if err != nil {
			return 0, err
		}
	}
	return info.Size, nil
}

func (w *Writer) link(from, dir, name string, unsynced bool) error {
	if unsynced {
		w.syncLater(path.Join(dir, name))
	}
	return w.fs.Link(path.Join(from, name), path.Join(dir, name))
}

func (w *Writer) syncLater(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.files = append(w.files, name)
}

func (w *Writer) write(name string, data []byte) error {
	f, err := w.fs.Create(name)
	if err != nil {
		return err
	}
	if len(data) > 0 {
		_, err = f.WriteAt(data, 0)
		w.syncLater(name)
	}
	return errors.Join(err, f.Close())
}

// endLog adds the empty segment and the small files of a partition.
func (w *Writer) endLog(l writtenLog, id types.TopicID, epochs []epoch.Entry) error {
	w.mu.Lock()
	w.logs = append(w.logs, l)
	w.mu.Unlock()
	dir := path.Join(w.dir, l.tp.String())
	return errors.Join(
		w.write(path.Join(dir, log.FileName(l.end, logSuffix)), nil),
		w.write(path.Join(dir, log.FileName(l.end, indexSuffix)), nil),
		w.write(path.Join(dir, epoch.CheckpointFile), epoch.FormatCheckpoint(epochs)),
		w.write(path.Join(dir, log.PartitionMetadataFile), log.FormatPartitionMetadata(id)),
	)
}

// Bootstrap adds the cluster's metadata and the broker's configuration, which the first directory holds.
func (w *Writer) Bootstrap(m *Metadata, at types.Millis, properties []byte) error {
	snapshot, err := m.snapshot(at)
	if err != nil {
		return err
	}
	dir := path.Join(w.dir, metadataDir)
	if err := w.fs.MkdirAll(dir); err != nil {
		return err
	}
	return errors.Join(
		w.write(path.Join(dir, bootstrapFile), snapshot),
		w.fs.SyncDir(dir),
		w.write(path.Join(w.dir, PropertiesFile), properties),
	)
}

// Ends holds log end offsets by the name of the partition's directory.
type Ends map[string]types.Offset

// Finish makes the directory one of a broker that has stopped cleanly, and syncs all of it.
func (w *Writer) Finish(identity dirfiles.MetaProperties) (Ends, error) {
	ends, dirs := Ends{}, []string{w.dir, path.Dir(w.dir)}
	lines := map[string][]log.CheckpointLine{}
	for _, l := range w.logs {
		ends[l.tp.String()] = l.end
		dirs = append(dirs, path.Join(w.dir, l.tp.String()))
		for file, offset := range map[string]types.Offset{
			log.RecoveryPointFile: l.end, log.HighWatermarkFile: l.end, log.LogStartFile: l.start, log.CleanerFile: l.cleaned,
		} {
			lines[file] = append(lines[file], log.CheckpointLine{TopicPartition: l.tp, Offset: offset})
		}
	}
	for file, some := range lines {
		if err := w.write(path.Join(w.dir, file), log.FormatOffsets(some)); err != nil {
			return nil, err
		}
	}
	return ends, errors.Join(
		vfs.SyncPaths(w.fs, w.files, dirs),
		dirfiles.WriteMetaProperties(w.fs, w.dir, identity),
		dirfiles.WriteCleanShutdown(w.fs, w.dir, types.NoBrokerEpoch),
	)
}
