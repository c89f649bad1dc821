package partition

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"
	"testing"

	"tidemark/internal/storage/log"
)

func TestUnreadFile(t *testing.T) {
	read, write := &fs.PathError{Op: "read", Path: "f", Err: syscall.EIO}, &fs.PathError{Op: "write", Path: "f", Err: syscall.EIO}
	f := func(err error, want bool) {
		t.Helper()
		if _, got := unreadFile(err); got != want {
			t.Errorf("%v: %v", err, got)
		}
	}
	f(fmt.Errorf("cut: %w: %w", log.ErrOffline, read), true)
	f(write, false)
	f(errors.Join(read, write), false) // a change has begun: what it left is unknown
	f(fmt.Errorf("%w; and then: %w", write, read), false)
	f(log.ErrOffline, false)
}
