package log

import (
	"errors"
	"io/fs"
	"slices"

	"tidemark/internal/storage/vfs"
)

const truncatingFile = "truncating" + vfs.TempSuffix

// truncationMark is a file that exists while a truncation may not be durable. If the process is killed meanwhile, the
// next one sees a shorter log than the disk has. It would append to that log, and a power loss could then put the removed
// batches back in front of the new ones. The file needs no sync, because it matters only while the page cache survives.
type truncationMark struct {
	fs  vfs.FS
	dir string
}

// around sets the mark while step runs. The step removes bytes from the end of an open log, and syncs what it has
// changed. An error of the mark itself goes through fail.
func (m truncationMark) around(step func() error, fail func(doing string, err error) error) error {
	if err := m.set(); err != nil {
		return fail("begin a truncation", err)
	}
	if err := step(); err != nil {
		return err
	}
	if err := m.clear(); err != nil && !vfs.IsNoSpace(err) { // the next open removes the file
		return fail("end a truncation", err)
	}
	return nil
}

func (m truncationMark) set() error {
	f, err := m.fs.Create(join(m.dir, truncatingFile))
	if vfs.IsNoSpace(err) || errors.Is(err, fs.ErrPermission) { // the truncation matters more than its mark
		return nil
	}
	if err != nil {
		return err
	}
	return f.Close()
}

func (m truncationMark) clear() error {
	return vfs.RemoveIfThere(m.fs, join(m.dir, truncatingFile))
}

// syncIfSet makes durable what a killed process has removed. names is the sorted directory listing.
func (m truncationMark) syncIfSet(names []string) error {
	if !slices.Contains(names, truncatingFile) {
		return nil
	}
	for _, name := range slices.Backward(names) {
		if _, suffix, ok := parseFileName(name); ok && suffix == logSuffix {
			if err := vfs.SyncFile(m.fs, join(m.dir, name)); err != nil {
				return err
			}
			break // the later segments were removed before this one was shortened
		}
	}
	return m.fs.SyncDir(m.dir)
}
