package logdir

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"tidemark/internal/broker/ids"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log/dirfiles"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/telemetry"
)

// Options are the dependencies of a Set.
type Options struct {
	Config  *config.Broker
	FS      vfs.FS
	IDs     ids.Source
	Logger  *slog.Logger
	Metrics *telemetry.Metrics
	// Failed is called once for each directory that goes offline, on any goroutine.
	Failed func(*Dir, error)
	// After runs f in the background after a delay, unless the node stops first.
	After func(delay types.Millis, f func())
	// TrustOldMetadata disables the rollback check and IgnoreNodeRecord a part of it, for the simulator.
	TrustOldMetadata, IgnoreNodeRecord bool
}

// Set is the directories of log.dirs. Its membership is fixed once Open has returned.
type Set struct {
	o         Options
	clusterID string
	dirs      []*Dir
	lost      []*Dir // configured, but unusable at startup
}

// NewSet returns an empty set. Call Open next, and Close even if Open fails.
func NewSet(o Options) *Set { return &Set{o: o} }

// Opened returns the directories that could be read at startup, in configuration order.
func (s *Set) Opened() []*Dir { return s.dirs }

// All returns the opened directories, followed by the unusable ones.
func (s *Set) All() []*Dir { return slices.Concat(s.dirs, s.lost) }

// First returns the directory that holds the node's own files, such as the event log.
func (s *Set) First() *Dir { return s.dirs[0] }

// ClusterID returns the directories' cluster. With new directories and a shared store, it is empty until JoinCluster.
func (s *Set) ClusterID() string { return s.clusterID }

// JoinCluster assigns new directories to a cluster.
func (s *Set) JoinCluster(id string) error {
	s.clusterID = id
	return s.writeIdentity()
}

// AllOffline reports whether no directory is usable.
func (s *Set) AllOffline() bool {
	return !slices.ContainsFunc(s.dirs, func(d *Dir) bool { return d.Failure() == nil })
}

// AnyFailed reports whether a directory has gone offline since startup.
func (s *Set) AnyFailed() bool {
	return slices.ContainsFunc(s.dirs, func(d *Dir) bool { return d.Failure() != nil })
}

// EndRecovery lifts the limit on logs being opened at once, when startup is complete.
func (s *Set) EndRecovery() {
	for _, d := range s.dirs {
		d.recovering.Store(false)
		d.endSurvey()
	}
}

// Open locks and reads every log dir. A dir that can't be read is left out
// if another one can; a dir of another cluster or node is refused by name.
// With sharedStore, new directories get no cluster id until JoinCluster.
func (s *Set) Open(sharedStore bool) error {
	var faults []error
	for _, path := range s.o.Config.LogDirs {
		d, err := openDir(s.o.FS, path, s.o.Config, s.o.IDs, s.o.Logger)
		if err != nil {
			faults = append(faults, err)
			if isRefusal(err) {
				return err
			}
			lost := &Dir{FS: s.o.FS, Path: path, failed: func(*Dir, error) {}}
			lost.Fail(err)
			s.lost = append(s.lost, lost)
			continue
		}
		d.failed = s.o.Failed
		s.dirs = append(s.dirs, d)
	}
	if len(s.dirs) == 0 {
		return errors.Join(faults...)
	}
	for _, d := range s.lost {
		s.o.Logger.Error("log dir can't be used; its partitions are offline", "dir", d.Path, "err", d.Failure())
	}
	s.o.Metrics.Log.OfflineDirs.Set(float64(len(faults)))
	return s.settleClusterID(sharedStore)
}

// settleClusterID finds the one cluster id of all dirs. At the first start it
// makes one, unless the metadata store may be another cluster's already, and
// writes meta.properties.
func (s *Set) settleClusterID(sharedStore bool) error {
	for _, d := range s.dirs {
		switch {
		case d.clusterID == "" || d.clusterID == s.clusterID:
		case s.clusterID == "":
			s.clusterID = d.clusterID
		default:
			return d.otherCluster(s.clusterID)
		}
	}
	if s.clusterID == "" && sharedStore {
		return nil // the store knows (JoinCluster)
	}
	if s.clusterID == "" {
		s.clusterID = s.o.IDs.Fresh()
	}
	return s.writeIdentity()
}

// writeIdentity writes meta.properties where it is missing.
func (s *Set) writeIdentity() error {
	for _, d := range s.dirs {
		if d.found[dirfiles.MetaPropertiesFile] {
			continue
		}
		m := dirfiles.MetaProperties{ClusterID: s.clusterID, NodeID: s.o.Config.NodeID, DirectoryID: d.id}
		if err := dirfiles.WriteMetaProperties(d.FS, d.Path, m); err != nil {
			return fmt.Errorf("log dir %s: %w", d.Path, err)
		}
	}
	return nil
}

// Choose gives the dir that holds a partition already, else the emptiest
// live one. While a log dir can't be used, a partition that was there before
// this start and isn't found is taken to be in that dir: it is offline, and
// doesn't begin anew elsewhere.
func (s *Set) Choose(id meta.PartitionID, tp types.TopicPartition, atStartup bool) *Dir {
	var best *Dir
	for _, d := range s.dirs {
		if d.found[tp.String()] || d.forks.has(id) {
			best = d
			break
		}
		if d.Failure() == nil && (best == nil || d.partitions < best.partitions) {
			best = d
		}
	}
	if atStartup && len(s.lost) > 0 && (best == nil || !best.found[tp.String()] && !best.forks.has(id)) {
		return s.lost[0]
	}
	if best == nil {
		best = s.dirs[0]
	}
	best.partitions++
	return best
}

// DirectoryID returns the directory.id of the first directory.
func (s *Set) DirectoryID() string { return s.dirs[0].id }

// DirectoryIDs are those of all log dirs that can be read, if there are several.
func (s *Set) DirectoryIDs() []string {
	if len(s.dirs) == 1 {
		return nil
	}
	ids := make([]string, len(s.dirs))
	for i, d := range s.dirs {
		ids[i] = d.id
	}
	return ids
}

// CleanShutdownEpoch is the registration that every dir says was closed cleanly.
func (s *Set) CleanShutdownEpoch() types.BrokerEpoch {
	epoch := types.NoBrokerEpoch
	for i, d := range s.dirs {
		if !d.clean || i > 0 && d.cleanEpoch != epoch {
			return types.NoBrokerEpoch
		}
		epoch = d.cleanEpoch
	}
	return epoch
}

// WriteCheckpoints writes each log dir's recovery points, high watermarks and log
// starts. On a full disk those written before stay: they only have more checked
// after a crash.
func (s *Set) WriteCheckpoints(image *meta.Image) {
	now := markOf(image)
	for _, d := range s.dirs {
		if d.Failure() != nil {
			continue
		}
		for _, err := range []error{d.Checkpoints.Write(), d.writeSeen(now)} {
			s.wroteIn(d, err, "checkpoints can't be written: the disk is full")
		}
	}
}

// WriteOffsets is WriteCheckpoints without the metadata revision.
func (s *Set) WriteOffsets() {
	for _, d := range s.dirs {
		if d.Failure() == nil {
			s.wroteIn(d, d.Checkpoints.Write(), "checkpoints can't be written: the disk is full")
		}
	}
}

// wroteIn takes the outcome of a write of a log dir's own files. A full disk is told, in
// these words, and the next write waited for; anything else takes the dir offline.
func (s *Set) wroteIn(d *Dir, err error, full string) {
	switch {
	case err == nil:
	case vfs.IsNoSpace(err):
		d.MarkFull()
		s.o.Logger.Warn(full, "dir", d.Path, "err", err)
	default:
		d.Fail(err)
	}
}

// Close writes the last checkpoints and, after a clean end, the mark.
// With a nil image, from a start that failed before any log was opened, it restores the mark that Open has removed.
func (s *Set) Close(clean bool, epoch types.BrokerEpoch, image *meta.Image) error {
	var faults []error
	for _, d := range s.dirs {
		d.endSurvey()
		switch {
		case d.Failure() != nil:
		case image != nil:
			faults = append(faults, d.finish(clean, epoch, markOf(image)))
		case d.clean:
			faults = append(faults, dirfiles.WriteCleanShutdown(d.FS, d.Path, d.cleanEpoch))
		}
		faults = append(faults, d.lock.Close())
	}
	return errors.Join(faults...)
}
