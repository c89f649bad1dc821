package vfs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"syscall"
)

// FileReader is an FS that reads a whole file at less cost than through Open. A start reads several small
// files for every partition.
type FileReader interface {
	ReadFile(name string, limit int64) ([]byte, error)
}

// ReadFile returns the whole content of a file of at most limit bytes.
func ReadFile(fsys FS, name string, limit int64) ([]byte, error) {
	if r, ok := fsys.(FileReader); ok {
		return r.ReadFile(name, limit)
	}
	f, err := fsys.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	return readWhole(f, name, size, limit)
}

func readWhole(f io.ReaderAt, name string, size, limit int64) ([]byte, error) {
	if size > limit {
		return nil, fmt.Errorf("%s: %d bytes, more than the %d allowed", name, size, limit)
	}
	b := make([]byte, size)
	if n, err := f.ReadAt(b, 0); err != nil && !(errors.Is(err, io.EOF) && int64(n) == size) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return b, nil
}

// ReadFile implements FileReader.
func (w Watched) ReadFile(name string, limit int64) ([]byte, error) {
	return ReadFile(w.FS, name, limit)
}

// ReadFile implements FileReader. Its descriptor lives too briefly to be entered in the table.
func (o osFS) ReadFile(name string, limit int64) (content []byte, err error) {
	err = o.table.withDescriptor(func() error {
		fd, err := openDescriptor(name, syscall.O_RDONLY)
		if err != nil {
			return err
		}
		defer syscall.Close(fd)
		var st syscall.Stat_t
		for err = syscall.EINTR; err == syscall.EINTR; {
			err = syscall.Fstat(fd, &st)
		}
		if err != nil {
			return &fs.PathError{Op: "stat", Path: name, Err: err}
		}
		content, err = readWhole(descriptorReader(fd), name, st.Size, limit)
		return err
	})
	return content, err
}

type descriptorReader int

func (fd descriptorReader) ReadAt(b []byte, off int64) (read int, err error) {
	for read < len(b) {
		n, err := syscall.Pread(int(fd), b[read:], off+int64(read))
		switch {
		case err == syscall.EINTR:
		case err != nil:
			return read, err
		case n == 0:
			return read, io.EOF
		default:
			read += n
		}
	}
	return read, nil
}
