package vfs

import (
	"errors"
	"io"
)

// SyncTogether makes open files and directories durable, in any order. Each file must be in one
// of the directories. On a busy file system this waits for one shared sync, not for one each.
func SyncTogether(fsys FS, files []File, dirs ...string) error {
	if SyncAll(fsys, dirs) {
		return nil
	}
	for _, f := range files {
		if err := f.Sync(); err != nil {
			return err
		}
	}
	for _, dir := range dirs {
		if err := fsys.SyncDir(dir); err != nil {
			return err
		}
	}
	return nil
}

// FileSet writes new files that become durable together. They stay open until Close, because the
// kernel may forget a failed writeback of a closed file.
type FileSet struct {
	FS    FS
	files []File
}

// Copy creates a file with n bytes of from, starting at pos.
func (s *FileSet) Copy(name string, from io.ReaderAt, pos, n int64) error {
	f, err := s.FS.Create(name)
	if err != nil {
		return err
	}
	s.files = append(s.files, f)
	return copyBytes(f, from, pos, n)
}

// Sync is SyncTogether for the set's files.
func (s *FileSet) Sync(dirs ...string) error { return SyncTogether(s.FS, s.files, dirs...) }

// Close closes the files.
func (s *FileSet) Close() (err error) {
	for _, f := range s.files {
		err = errors.Join(err, f.Close())
	}
	return err
}
