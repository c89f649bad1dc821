package vfs

import (
	"errors"
	"io/fs"
)

// IgnoreAbsent returns nil if err says that a file does not exist.
func IgnoreAbsent(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// RemoveIfThere removes a file unless it does not exist.
func RemoveIfThere(fsys FS, name string) error {
	if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// SyncFile opens, syncs and closes a file, which must exist.
// SyncFile opens a file and syncs it.
func SyncFile(fsys FS, name string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		_ = f.Close()
		return err
	}
	return f.Close()
}

// UnlinkShared takes a name off a file that has another one, so that writing the
// name anew leaves the file as it is.
func UnlinkShared(fsys FS, name string) error {
	info, err := fsys.Stat(name)
	if err != nil {
		return IgnoreAbsent(err)
	}
	if info.Links < 2 {
		return nil
	}
	return fsys.Remove(name)
}
