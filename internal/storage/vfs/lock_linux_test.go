package vfs

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// The duplicate stands for the descriptor that a child process has between fork and exec.
func TestLockIsReleasedWhileItsDescriptorIsShared(t *testing.T) {
	name := filepath.Join(t.TempDir(), ".lock")
	first, err := osFS{}.Lock(name)
	if err != nil {
		t.Fatal(err)
	}
	duplicate, err := unix.Dup(int(first.(heldLock).file.Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(duplicate)
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	second, err := osFS{}.Lock(name)
	if err != nil {
		t.Fatalf("the lock outlived Close: %v", err)
	}
	second.Close()
}
