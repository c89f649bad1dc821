package logdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// Sweep deals with folders that no partition of the image owns: those
// renamed for deletion go; strays of topics that the store knows nothing about are set aside.
func (s *Set) Sweep(image *meta.Image) {
	for _, d := range s.dirs {
		for name := range d.found {
			switch {
			case strings.HasSuffix(name, deleteSuffix):
				s.RemoveLater(d, filepath.Join(d.Path, name), 0)
			case strings.HasSuffix(name, forkSuffix):
				s.clearFork(image, d, name)
			case strings.HasSuffix(name, straySuffix):
				s.o.Logger.Warn("stray directory is kept; remove it when it isn't needed", "folder", filepath.Join(d.Path, name))
			default:
				s.clearFolder(image, d, name)
			}
		}
		s.clearMarks(image, d)
		d.swept.Store(true)
	}
}

// clearMarks takes partitions out of the checkpoint files that have no folder here
// and are not this node's: it crashed between the folder's end and the next write of
// the files. Each clean start would take them for folders that were lost (distrustLosses).
func (s *Set) clearMarks(image *meta.Image, d *Dir) {
	if !d.trusts.Load() {
		return
	}
	for _, tp := range d.Checkpoints.WithRecords() {
		if !d.found[tp.String()] && !strings.HasPrefix(tp.Topic, core.DrillPrefix) && s.isNotOurs(image, tp) {
			d.Checkpoints.Forget(tp)
		}
	}
}

// isNotOurs says that a partition was deleted, or is on other nodes. One whose
// topic's record can't be read may be ours: its data is left alone.
func (s *Set) isNotOurs(image *meta.Image, tp types.TopicPartition) bool {
	if t, known := image.TopicByName(tp.Topic); known && tp.Partition < t.Record.Partitions {
		r, _ := image.Partition(t.ID, tp.Partition)
		return r != nil && !s.isReplica(r)
	}
	_, named := image.NameEntry(tp.Topic)
	return !named || image.IsDropped(tp.Topic)
}

func (s *Set) clearFolder(image *meta.Image, d *Dir, name string) {
	tp, ok := ParsePartitionDir(name)
	if !ok || !s.isNotOurs(image, tp) {
		return
	}
	suffix := straySuffix
	if d.trusts.Load() {
		suffix = deleteSuffix // the metadata is newer than this folder: the topic was deleted, or the replica moved
	}
	to, err := d.setAside(name, suffix)
	if err != nil {
		s.o.Logger.Error("stray directory can't be renamed", "folder", name, "err", err)
		return
	}
	s.o.Logger.Warn("directory of a partition no longer assigned to this node was set aside", "folder", name, "to", to)
	if suffix == deleteSuffix {
		d.Checkpoints.Forget(tp) // else the next clean start would miss its folder
		s.RemoveLater(d, to, s.o.Config.LogSegmentDeleteDelayMs)
	}
}

// setAside renames a partition's folder out of the way, <name>.<id><suffix> as
// Kafka names them, and gives its new path.
func (d *Dir) setAside(name, suffix string) (string, error) {
	to := log.SiblingDir(filepath.Join(d.Path, name), d.fresh.Fresh()+suffix)
	var err error
	if suffix == straySuffix {
		err = d.Journal.Release(filepath.Join(d.Path, name))
	}
	if err == nil {
		err = d.FS.Rename(filepath.Join(d.Path, name), to)
	}
	if err == nil {
		err = d.FS.SyncDir(d.Path)
	}
	if vfs.IsDiskFault(err) {
		err = fmt.Errorf("%w: %w", log.ErrOffline, err)
	}
	if err != nil {
		return "", err
	}
	return to, nil
}

// RemoveLater removes a renamed folder after a delay. What is left when the
// node stops is removed at its next start.
func (s *Set) RemoveLater(d *Dir, folder string, delay types.Millis) {
	s.o.After(delay, func() {
		if !strings.HasPrefix(folder, d.Path) {
			folder = filepath.Join(d.Path, folder)
		}
		if err := d.FS.RemoveAll(folder); err != nil && !errors.Is(err, fs.ErrNotExist) {
			s.o.Logger.Error("cannot remove the directory of a deleted partition", "folder", folder, "err", err)
		}
	})
}

// Displace renames the directory that another topic of the same name left behind, and drops its checkpoints.
// It is marked for deletion only if the metadata is known to be newer; otherwise it is kept as a stray.
func (d *Dir) Displace(tp types.TopicPartition) error {
	suffix := deleteSuffix
	if !d.trusts.Load() {
		suffix = straySuffix
	}
	if _, err := d.setAside(tp.String(), suffix); err != nil {
		return err
	}
	d.Checkpoints.Forget(tp)
	return nil
}

func (s *Set) isReplica(r *meta.PartitionRecord) bool {
	return r != nil && slices.Contains(r.Replicas, s.o.Config.NodeID)
}

// Keep renames the directory of a closed log to a stray, and drops its checkpoints.
func (d *Dir) Keep(tp types.TopicPartition) (string, error) {
	to, err := d.setAside(tp.String(), straySuffix)
	if err == nil {
		d.Checkpoints.Forget(tp)
	}
	return to, err
}
