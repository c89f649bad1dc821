package logdir

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"tidemark/internal/core/types"
)

// unrecovered holds the partition directories that an unclean stop left, until their logs have been opened.
// The clean-shutdown mark would make the next start trust them unchecked.
type unrecovered struct {
	mu    sync.Mutex
	names map[string]bool
}

func (d *Dir) noteUnrecovered() {
	d.unrecovered.names = map[string]bool{}
	for name := range d.found {
		if _, ok := ParsePartitionDir(name); ok && !d.clean {
			d.unrecovered.names[name] = true
		}
	}
}

// Recovered records that a partition's log has been opened.
func (d *Dir) Recovered(tp types.TopicPartition) {
	u := &d.unrecovered
	u.mu.Lock()
	defer u.mu.Unlock()
	delete(u.names, tp.String())
	if len(u.names) == 0 {
		u.names = nil
	}
}

// hasUnrecovered reports whether such a directory still exists.
func (d *Dir) hasUnrecovered() bool {
	u := &d.unrecovered
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.ContainsFunc(slices.Sorted(maps.Keys(u.names)), func(name string) bool {
		_, err := d.FS.Stat(filepath.Join(d.Path, name))
		return !errors.Is(err, fs.ErrNotExist)
	})
}
