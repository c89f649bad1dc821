package truncate

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"tidemark/internal/storage/stoppedkafka"
	"tidemark/internal/storage/vfs"
)

func TestTheBrokerAndTheCommandExcludeEachOther(t *testing.T) {
	d := newDisk(t, false)
	broker, err := os.OpenFile(d.path(".lock"), os.O_RDWR, 0)
	check(t, err)
	defer broker.Close()
	// The lock of an open file conflicts with record locks even within one process.
	setLock := func(kind int16) error {
		return unix.FcntlFlock(broker.Fd(), unix.F_OFD_SETLK, &unix.Flock_t{Type: kind})
	}
	check(t, setLock(unix.F_WRLCK))
	for _, readOnly := range []bool{true, false} {
		if _, err := stoppedkafka.Open(vfs.OS(), []string{d.dir}, readOnly); !errors.Is(err, stoppedkafka.ErrRunning) {
			t.Errorf("beside a running broker: %v", err)
		}
	}
	check(t, setLock(unix.F_UNLCK))
	files, err := stoppedkafka.Open(vfs.OS(), []string{d.dir}, false)
	check(t, err)
	if setLock(unix.F_WRLCK) == nil {
		t.Error("the broker could start during a truncation")
	}
	check(t, files.Close())
	check(t, setLock(unix.F_WRLCK))
}
