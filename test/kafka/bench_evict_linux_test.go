//go:build bench && kafka

package kafka_test

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// evictFile drops a synced file's pages from the page cache.
func evictFile(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
}
