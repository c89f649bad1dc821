//go:build bench && kafka

package kafka_test

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"tidemark/internal/base/clock"
)

// TestFigureFileFloor times only the file operations of a failback and of a shutdown, with one
// sync per step for all partitions.
func TestFigureFileFloor(t *testing.T) {
	write := func(name string) error { return os.WriteFile(name, make([]byte, 140), 0o600) }
	segment := func(p string) error { return errors.Join(os.Mkdir(p, 0o700), write(p+"/log")) }
	for range option(t, "RUNS", 3) {
		var root string
		step := func(n int, f func(partition string) error) float64 {
			began := time.Now()
			if err := clock.Each(t.Context(), n, 8, func(i int) {
				if err := f(filepath.Join(root, strconv.Itoa(i))); err != nil {
					t.Error(err)
				}
			}); err != nil {
				t.Fatal(err)
			}
			syscall.Sync()
			return time.Since(began).Seconds()
		}
		root = t.TempDir()
		step(10000, segment)
		failback := step(5000, func(p string) error {
			return errors.Join(os.MkdirAll(p+"-vault/tmp", 0o700), write(p+"-vault/tmp/log"), write(p+"-vault/tmp/manifest"))
		})
		failback += step(5000, func(p string) error { return os.Rename(p+"-vault/tmp", p+"-vault/entry") })
		failback += step(5000, func(p string) error { return os.Truncate(p+"/log", 70) })
		shutdown := step(10000, func(p string) error {
			return errors.Join(os.WriteFile(p+"/index", nil, 0o600), write(p+"/timeindex"), write(p+"/snapshot"))
		})
		t.Logf("failback of 5,000 partitions %.2f s, shutdown of 10,000 %.2f s", failback, shutdown)
	}
}
