package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"tidemark/internal/storage/vfs"
)

// Directory is a bucket without versions. The directory itself is never created, so that a missing
// mount is an error instead of a copy on the local disk.
type Directory string

// partialSuffix marks a file that is still being written.
const partialSuffix = ".partial"

func (d Directory) path(name string) (string, error) {
	if !filepath.IsLocal(name) {
		return "", fmt.Errorf("object %q: %w", name, ErrNotFound)
	}
	return filepath.Join(string(d), name), nil
}

func (d Directory) Put(ctx context.Context, name string, data []byte) (string, error) {
	file, err := d.path(name)
	if err != nil {
		return "", err
	}
	if err := errors.Join(ctx.Err(), vfs.CheckRoom(vfs.OS(), string(d), int64(len(data)))); err != nil {
		return "", err
	}
	if err := d.makeDir(filepath.Dir(file)); err != nil {
		return "", err
	}
	f, err := os.OpenFile(file+partialSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o640)
	if err != nil {
		return "", err
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = os.Rename(f.Name(), file)
	}
	if err != nil {
		return "", errors.Join(err, os.Remove(f.Name()))
	}
	return "", vfs.OS().SyncDir(filepath.Dir(file))
}

func (d Directory) makeDir(dir string) error {
	if _, err := os.Stat(dir); err == nil || dir == string(d) {
		return err
	}
	if err := d.makeDir(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return vfs.OS().SyncDir(filepath.Dir(dir))
}

func (d Directory) Get(ctx context.Context, name, _ string, position, size int64) ([]byte, error) {
	file, err := d.path(name)
	if err = errors.Join(err, ctx.Err()); err != nil {
		return nil, err
	}
	f, err := os.Open(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, ErrNotFound
	} else if err != nil {
		return nil, err
	}
	defer f.Close()
	data := make([]byte, size)
	_, err = f.ReadAt(data, position)
	if errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("the file is too short: %w", ErrNotFound)
	}
	return data, err
}

// Scan has one page, because a directory cannot be read from a name on.
func (d Directory) Scan(_ context.Context, prefix, after string, take func([]Object, bool) bool) error {
	if _, err := os.Stat(string(d)); err != nil {
		return err
	}
	dir, begin := path.Split(prefix)
	full, err := d.path(dir + ".")
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(full)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var list []Object
	for _, e := range entries {
		name := dir + e.Name()
		if !e.Type().IsRegular() || !strings.HasPrefix(e.Name(), begin) || strings.HasSuffix(name, partialSuffix) ||
			name <= after {
			continue
		}
		switch info, err := e.Info(); {
		case err == nil:
			list = append(list, Object{Name: name, Size: info.Size()})
		case !errors.Is(err, fs.ErrNotExist):
			return err
		}
	}
	take(list, true)
	return nil
}

func (d Directory) Dirs(context.Context) (names []string, err error) {
	entries, err := os.ReadDir(string(d))
	for _, e := range entries {
		if e.IsDir() && e.Name() != "lost+found" {
			names = append(names, e.Name())
		}
	}
	return names, err
}

func (d Directory) Delete(_ context.Context, name, _ string) error {
	file, err := d.path(name)
	if err != nil {
		return err
	}
	if err := os.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
