//go:build linux

package process

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"tidemark/internal/storage/vfs"
)

// CopyChanges makes the directory to a copy of from, with the files' modification times. It skips files
// of equal size and time, so restoring a large data directory from a snapshot costs little.
func CopyChanges(to, from string) error {
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	wanted, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	names := map[string]bool{}
	for _, entry := range wanted {
		names[entry.Name()] = true
	}
	err = vfs.Each(vfs.OS(), len(wanted), func(i int) error {
		copyEntry, name := copyIfChanged, wanted[i].Name()
		if wanted[i].IsDir() {
			copyEntry = CopyChanges
		}
		return copyEntry(filepath.Join(to, name), filepath.Join(from, name))
	})
	if err != nil {
		return err
	}
	present, err := os.ReadDir(to)
	for _, entry := range present {
		if !names[entry.Name()] {
			err = errors.Join(err, os.RemoveAll(filepath.Join(to, entry.Name())))
		}
	}
	return err
}

func copyIfChanged(to, from string) error {
	want, err := os.Stat(from)
	if err != nil {
		return err
	}
	if have, err := os.Stat(to); err == nil && have.Size() == want.Size() && have.ModTime().Equal(want.ModTime()) {
		return nil
	}
	if err := os.Remove(to); err != nil && !errors.Is(err, fs.ErrNotExist) { // it may have other links
		return err
	}
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE, want.Mode())
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close(), os.Chtimes(to, want.ModTime(), want.ModTime()))
}
