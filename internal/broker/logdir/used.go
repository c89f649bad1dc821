package logdir

import (
	"errors"
	"io/fs"
	"slices"

	"tidemark/internal/storage/vfs"
)

// WasUsed reports whether a directory has served a cluster. One that cannot be read may have.
func WasUsed(fsys vfs.FS, path string) bool {
	names, err := fsys.List(path)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return slices.ContainsFunc(names, func(name string) bool {
		_, partition := ParsePartitionDir(name)
		return partition || name == seenRevisionFile || name == enteredFile
	})
}
