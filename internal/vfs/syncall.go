package vfs

import (
	"errors"
	"io/fs"
	"sync"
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

const syncWorkers = 32

// SyncPaths syncs directories and files in them, in any order. It skips missing ones.
func SyncPaths(fsys FS, files, dirs []string) error {
	total := len(files) + len(dirs)
	if SyncAll(fsys, dirs) {
		return nil
	}
	syncEvery := func(first, step int) (err error) {
		for i := first; i < total; i += step {
			if i < len(files) {
				err = syncPath(fsys, files[i])
			} else {
				err = fsys.SyncDir(dirs[i-len(files)])
			}
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return nil
	}
	if _, ok := fsys.(BulkSyncer); !ok {
		return syncEvery(0, 1) // a simulated disk needs a deterministic order
	}
	errs := make([]error, min(total, syncWorkers))
	var work sync.WaitGroup
	for i := range errs {
		work.Go(func() { errs[i] = syncEvery(i, len(errs)) })
	}
	work.Wait()
	return errors.Join(errs...)
}

func syncPath(fsys FS, name string) error {
	f, err := fsys.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(failedSync(f.Sync()), f.Close())
}
