package logdir

import (
	"fmt"
	"path/filepath"

	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vfs"
)

// diskProbeFile is written to learn whether a disk still takes writes.
const diskProbeFile = "disk-probe"

// Probe asks the disk, after a file on it could not be read, or one that may be lost
// could not be written, whether it still takes a small file: a bad file is one
// partition's trouble, a disk that can't be written is that of all of them, and goes
// offline. A full disk says nothing.
func (d *Dir) Probe(cause error) {
	name := filepath.Join(d.Path, diskProbeFile)
	err := vfs.WriteAtomic(d.FS, name, []byte(d.id+"\n"))
	if err == nil {
		err = d.FS.Remove(name)
	}
	if vfs.IsDiskFault(err) {
		d.Fail(fmt.Errorf("%w: a file is unusable and a test write failed: %w: %w", log.ErrOffline, cause, err))
	}
}

// ForNotes is the file system for files in the dir whose loss does no harm: the event
// log, reports. A write or sync of theirs that fails is told by whoever writes them and
// costs what it was about to keep, and the disk is asked whether it goes on.
func (d *Dir) ForNotes() vfs.FS {
	return vfs.Watched{FS: d.FS, Note: func(err error) error {
		if vfs.IsDiskFault(err) && d.Failure() == nil {
			d.Probe(err)
		}
		return err
	}}
}

// holds reports whether a file or folder lies in the dir.
func (d *Dir) holds(name string) bool {
	rest, err := filepath.Rel(d.Path, name)
	return err == nil && filepath.IsLocal(rest)
}

// VaultOffline follows a write or sync that failed in the vault: the log dir that holds
// it is offline as well. A vault elsewhere stops the cuts alone.
func (s *Set) VaultOffline(dir string, cause error) {
	for _, d := range s.dirs {
		if d.holds(dir) {
			d.Fail(fmt.Errorf("%w: %w", log.ErrOffline, cause))
			return
		}
	}
	s.o.Logger.Error("cannot write to the vault: truncation is blocked on this node; repair the disk and restart", "dir", dir, "err", cause)
}
