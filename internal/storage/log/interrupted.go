package log

import (
	"errors"
	"io/fs"
	"slices"

	"tidemark/internal/storage/vfs"
)

// truncatingFile exists while a truncation may not be durable. If the process is killed meanwhile, the next one sees
// a shorter log than the disk has. It would append to that log, and a power loss could then put the removed batches
// back in front of the new ones. The file needs no sync, because it matters only while the page cache survives.
const truncatingFile = "truncating" + vfs.TempSuffix

// truncating runs a step that removes bytes from the end of an open log, and syncs what it has changed.
func truncating(l *Log, step func() error) error {
	if err := beginTruncation(l.fs, l.dir); err != nil {
		return l.fail("begin a truncation", err)
	}
	if err := step(); err != nil {
		return err
	}
	if err := endTruncation(l.fs, l.dir); err != nil && !vfs.IsNoSpace(err) { // the next open removes the file
		return l.fail("end a truncation", err)
	}
	return nil
}

func beginTruncation(fsys vfs.FS, dir string) error {
	f, err := fsys.Create(join(dir, truncatingFile))
	if vfs.IsNoSpace(err) || errors.Is(err, fs.ErrPermission) { // the truncation matters more than its mark
		return nil
	}
	if err != nil {
		return err
	}
	return f.Close()
}

func endTruncation(fsys vfs.FS, dir string) error {
	return vfs.RemoveIfThere(fsys, join(dir, truncatingFile))
}

// syncInterruptedTruncation makes durable what a killed process has removed. names is the sorted directory listing.
func syncInterruptedTruncation(fsys vfs.FS, dir string, names []string) error {
	if !slices.Contains(names, truncatingFile) {
		return nil
	}
	for _, name := range slices.Backward(names) {
		if _, suffix, ok := parseFileName(name); ok && suffix == logSuffix {
			if err := vfs.SyncFile(fsys, join(dir, name)); err != nil {
				return err
			}
			break // the later segments were removed before this one was shortened
		}
	}
	return fsys.SyncDir(dir)
}
