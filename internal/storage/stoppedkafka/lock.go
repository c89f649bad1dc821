package stoppedkafka

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"syscall"

	"tidemark/internal/storage/vfs"
)

const (
	lockFile = ".lock"
	// tempSuffix differs from Kafka's own, which could not replace a file that a killed command has left to root.
	tempSuffix = ".tidemark"
)

// ErrRunning means that another process holds a directory's lock.
var ErrRunning = errors.New("it is locked by a running broker or by another truncation; stop the broker first")

// lock takes the POSIX record lock with which Kafka claims a directory, so the broker cannot start meanwhile.
// Kafka removes the file at a clean stop. A reader then gets no lock, and no error.
func lock(fsys vfs.FS, dir string, readOnly bool) (io.Closer, error) {
	name, flag, kind := path.Join(dir, lockFile), os.O_RDWR, int16(syscall.F_WRLCK)
	if readOnly {
		flag, kind = os.O_RDONLY, syscall.F_RDLCK
	}
	file, err := os.OpenFile(name, flag, 0)
	if errors.Is(err, fs.ErrNotExist) {
		if readOnly {
			return nil, nil
		}
		if err := createLockFile(fsys, name); err != nil {
			return nil, err
		}
		file, err = os.OpenFile(name, flag, 0)
	}
	if err != nil {
		return nil, err
	}
	err = syscall.FcntlFlock(file.Fd(), syscall.F_SETLK, &syscall.Flock_t{Type: kind})
	if errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EACCES) {
		err = ErrRunning
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// createLockFile gives the file its name only once Kafka's user owns it, and never replaces one.
func createLockFile(fsys vfs.FS, name string) error {
	temp, err := writeLike(fsys, name, nil, path.Join(path.Dir(name), identityFile))
	if err != nil {
		return err
	}
	if err := fsys.Link(temp, name); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return fsys.Remove(temp)
}

// writeLike writes a temporary file beside name, with the owner and the permissions of another file.
func writeLike(fsys vfs.FS, name string, data []byte, model string) (temp string, err error) {
	temp = name + tempSuffix
	file, err := fsys.Create(temp)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	if _, err := file.WriteAt(data, 0); err != nil {
		return "", err
	}
	if err := copyOwner(temp, model); err != nil {
		return "", fmt.Errorf("%w; run the command as Kafka's user or as root", err)
	}
	return temp, file.Sync()
}

func copyOwner(name, model string) error {
	want, err := os.Stat(model)
	if err != nil {
		return err
	}
	owner := want.Sys().(*syscall.Stat_t)
	err = os.Chown(name, int(owner.Uid), int(owner.Gid))
	if errors.Is(err, fs.ErrPermission) && int(owner.Uid) == os.Geteuid() { // the user is not in the file's group
		err = nil
	}
	if err != nil {
		return err
	}
	return os.Chmod(name, want.Mode().Perm()|0o600)
}
