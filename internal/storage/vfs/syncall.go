package vfs

import (
	"errors"
	"io/fs"
)

// BulkSyncer is an FS that may be able to replace many syncs with one.
type BulkSyncer interface {
	// SyncAll tries to make directories and their files durable with one sync. It returns false
	// if that is unsupported, would be slower, or failed. The caller must then sync each file,
	// which also attributes any error.
	SyncAll(dirs []string) bool
}

// SyncAll calls fsys.SyncAll if fsys is a BulkSyncer, and otherwise returns false.
func SyncAll(fsys FS, dirs []string) bool {
	bulk, ok := fsys.(BulkSyncer)
	return ok && bulk.SyncAll(dirs)
}

// SyncPaths syncs directories and files in them, in any order. It skips missing ones.
func SyncPaths(fsys FS, files, dirs []string) error {
	if SyncAll(fsys, dirs) {
		return nil
	}
	return Each(fsys, len(files)+len(dirs), func(i int) (err error) {
		if i < len(files) {
			err = syncPath(fsys, files[i])
		} else {
			err = fsys.SyncDir(dirs[i-len(files)])
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

func syncPath(fsys FS, name string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(failedSync(f.Sync()), f.Close())
}
