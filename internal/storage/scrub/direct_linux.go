package scrub

import (
	"os"
	"syscall"
)

// openDirect returns nil if the file cannot be opened for direct I/O.
func openDirect(name string) *os.File {
	f, err := os.OpenFile(name, os.O_RDONLY|syscall.O_DIRECT, 0)
	if err != nil {
		return nil
	}
	return f
}
