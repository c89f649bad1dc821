package logdir

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"tidemark/internal/broker/ids"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
)

// Names of what lies in a log dir beside the partitions' folders.
const (
	lockFile     = ".lock"
	deleteSuffix = "-delete"
	straySuffix  = "-stray"
)

// ConversionFile marks a directory whose logs have been handed to Apache Kafka. No node opens it.
const ConversionFile = "kafka-conversion.json"

// Dir is one folder of log.dirs. The first failed write or sync anywhere in
// it takes all of it offline.
type Dir struct {
	// These are set when the directory is opened and never change.
	FS          vfs.FS
	Path        string
	Checkpoints *log.DirCheckpoints
	Journal     *dirfiles.Journal

	fresh      ids.Source
	id         string // directory.id
	clusterID  string // as found; empty in a new folder
	lock       io.Closer
	clean      bool              // the last run ended cleanly,
	cleanEpoch types.BrokerEpoch // in this registration; -1: the mark doesn't say, or there is none
	seen       seenMark          // of seenRevisionFile
	seenAtOpen meta.Revision
	entered    seenMark      // of enteredFile
	nodeRecord seenMark      // of nodeRecordFile
	swept      atomic.Bool   // folders that the metadata doesn't know have been set aside
	trusts     atomic.Bool   // the metadata is what the dir followed: what it doesn't know was deleted
	opening    chan struct{} // num.recovery.threads.per.data.dir tokens
	recovering atomic.Bool   // the start after an unclean stop is under way
	found      map[string]bool
	forks      forkSet // made here, or found at the start, and without a topic yet
	partitions int     // chosen for it so far; the viewer's goroutine counts
	room       room
	writeBack  writeBackTimer
	cause      atomic.Pointer[error]
	failed     func(*Dir, error)

	unrecovered unrecovered
	survey      survey
}

// Fail takes the dir offline; the first cause stays.
func (d *Dir) Fail(cause error) {
	if d.cause.CompareAndSwap(nil, &cause) {
		d.failed(d, cause)
	}
}

// Failure is why the dir is offline, nil if it isn't.
func (d *Dir) Failure() error {
	if err := d.cause.Load(); err != nil {
		return *err
	}
	return nil
}

// RefusedError says that a log dir belongs to somebody else, or is in use.
type RefusedError struct {
	Dir    string
	Reason string
}

// Error names the dir, the reason, and what to do.
func (e *RefusedError) Error() string { return fmt.Sprintf("log dir %s: %s", e.Dir, e.Reason) }

func isRefusal(err error) bool {
	var r *RefusedError
	return errors.As(err, &r)
}

func openDir(fsys vfs.FS, path string, cfg *config.Broker, fresh ids.Source, l *slog.Logger) (d *Dir, err error) {
	if err := fsys.MkdirAll(path); err != nil {
		return nil, fmt.Errorf("log dir %s: cannot create it, check the path and its permissions: %w", path, err)
	}
	if err := fsys.SyncDir(filepath.Dir(filepath.Clean(path))); err != nil {
		return nil, fmt.Errorf("log dir %s: its parent can't be synced: %w", path, err)
	}
	lock, err := fsys.Lock(filepath.Join(path, lockFile))
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, &RefusedError{Dir: path, Reason: "another process is using it: stop that one, or choose another directory with --data-dir"}
	case err != nil:
		return nil, fmt.Errorf("log dir %s: can't be written, check its owner and permissions: %w", path, err)
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, lock.Close())
		}
	}()
	d = &Dir{FS: fsys, Path: path, fresh: fresh, lock: lock, found: make(map[string]bool), opening: make(chan struct{}, cfg.NumRecoveryThreadsPerDir)}
	if err := d.readIdentity(cfg); err != nil {
		return nil, err
	}
	if d.id == "" {
		d.id = fresh.Fresh()
	}
	names, err := fsys.List(path)
	if err != nil {
		return nil, fmt.Errorf("log dir %s: can't be read: %w", path, err)
	}
	for _, name := range names {
		d.found[name] = true
		if id, ok := parseForkFolder(name); ok {
			d.forks.put(id, waitingFork{})
		}
	}
	if d.found[ConversionFile] {
		return nil, &RefusedError{Dir: path, Reason: "it has been converted to Apache Kafka; see tidemark kafka convert --undo"}
	}
	if err := d.missesIdentity(cfg); err != nil {
		return nil, err
	}
	if err := d.readState(l); err != nil {
		return nil, fmt.Errorf("log dir %s: %w", path, err)
	}
	d.noteUnrecovered()
	d.distrustLosses(l)
	d.beginSurvey()
	return d, nil
}

// readState reads what the last run left beside the partitions' folders.
func (d *Dir) readState(l *slog.Logger) (err error) {
	if d.cleanEpoch, d.clean, err = dirfiles.TakeCleanShutdown(d.FS, d.Path); err != nil {
		return err
	}
	d.recovering.Store(!d.clean)
	if err := d.readSeen(); err != nil {
		return err
	}
	if d.Journal, err = dirfiles.OpenJournal(d.FS, d.Path); err != nil {
		return err
	}
	var problems []error
	d.Checkpoints, problems, err = log.OpenCheckpoints(d.FS, d.Path)
	for _, p := range problems {
		l.Error("cannot read the checkpoint file: its logs are checked in full, and records removed by DeleteRecords may reappear", "err", p)
	}
	return err
}

// readIdentity checks meta.properties against the configuration.
func (d *Dir) readIdentity(cfg *config.Broker) error {
	m, ok, err := dirfiles.ReadMetaProperties(d.FS, d.Path)
	if err != nil {
		return fmt.Errorf("log dir %s: %w; cannot determine which node owns this directory: restore meta.properties, or recreate it with this node's version, cluster.id and node.id and a unique directory.id",
			d.Path, err)
	}
	if !ok {
		d.clusterID = cfg.ClusterID
		return nil
	}
	if m.NodeID != cfg.NodeID {
		return &RefusedError{Dir: d.Path, Reason: fmt.Sprintf(
			"it belongs to node %d and this is node %d; give the right --data-dir, or start with --node-id %d", m.NodeID, cfg.NodeID, m.NodeID)}
	}
	if cfg.ClusterID != "" && m.ClusterID != cfg.ClusterID {
		return &RefusedError{Dir: d.Path, Reason: fmt.Sprintf("it belongs to cluster %s but cluster.id is %s; correct --data-dir, or unset cluster.id", m.ClusterID, cfg.ClusterID)}
	}
	d.clusterID, d.id = m.ClusterID, m.DirectoryID
	return nil
}

// missesIdentity refuses a dir that a node has used and that doesn't say whose it
// is any more: a fresh identity in it would make it another cluster's and another
// node's folder for good.
func (d *Dir) missesIdentity(cfg *config.Broker) error {
	if d.found[dirfiles.MetaPropertiesFile] || !d.found[seenRevisionFile] {
		return nil
	}
	return fmt.Errorf("log dir %s: meta.properties is missing from a directory that holds data: restore it, or recreate its four lines (version=1, cluster.id=, node.id=%d, directory.id=); if an id is wrong, the startup error names the right one", d.Path, cfg.NodeID)
}

// ParsePartitionDir takes a partition folder's name apart: topic-number.
func ParsePartitionDir(name string) (types.TopicPartition, bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return types.TopicPartition{}, false
	}
	n, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != name[i+1:] {
		return types.TopicPartition{}, false
	}
	return types.TopicPartition{Topic: name[:i], Partition: int32(n)}, true
}

// Admit waits until this dir may open one more log: while the dir recovers from
// an unclean stop, num.recovery.threads.per.data.dir at a time, else any number.
func (d *Dir) Admit() (leave func()) {
	if !d.recovering.Load() {
		return func() {}
	}
	d.opening <- struct{}{}
	return func() { <-d.opening }
}

// distrustLosses takes the clean-shutdown mark back from a dir that lacks a
// partition's folder or bytes of its segments: the node is no longer what closed
// cleanly. Elected for that mark, it would lead with a log that ends early, and the
// others would cut theirs to it (R11). It runs before the registration that names the
// mark, and opens no log.
func (d *Dir) distrustLosses(l *slog.Logger) {
	if !d.clean || d.cleanEpoch == types.NoBrokerEpoch {
		return
	}
	const counts = "since the clean shutdown: treating it as unclean, so that elections prefer replicas on other nodes"
	epoch := d.cleanEpoch
	distrust := func(what string, args ...any) {
		d.cleanEpoch = types.NoBrokerEpoch
		l.Error(what+" "+counts, append([]any{"dir", d.Path}, args...)...)
	}
	short, err := d.Checkpoints.Shortened(epoch)
	switch {
	case err != nil:
		distrust("cannot determine whether logs have lost records", "err", err)
	case len(short) > 0:
		first := short[0]
		distrust("partition files are missing or truncated", "partitions", len(short), "first", first.Folder, "bytes", first.Was, "found", first.Found)
	}
	var lost []string
	for _, tp := range d.Checkpoints.WithRecords() {
		if !d.found[tp.String()] && !strings.HasPrefix(tp.Topic, core.DrillPrefix) {
			lost = append(lost, tp.String())
		}
	}
	if len(lost) > 0 {
		distrust("partition directories are missing", "partitions", len(lost), "first", lost[0])
	}
}

// Standalone returns a directory outside any Set, without locking or reading it.
// The simulator uses it to run a partition without a node.
func Standalone(fsys vfs.FS, path string, clean bool, checkpoints *log.DirCheckpoints, fresh ids.Source, failed func(error)) *Dir {
	return &Dir{
		FS: fsys, Path: path, Checkpoints: checkpoints, clean: clean, fresh: fresh,
		opening: make(chan struct{}, 1), failed: func(_ *Dir, cause error) { failed(cause) },
	}
}

// WasClean reports whether the previous process shut down cleanly.
func (d *Dir) WasClean() bool { return d.clean }
