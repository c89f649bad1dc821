package server

import (
	"cmp"
	"path/filepath"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/report/inspect"
)

// mirrorStorage implements mirror.Storage.
type mirrorStorage struct{ b *Broker }

// Disks implements mirror.Storage.
func (s mirrorStorage) Disks() []inspect.Disk {
	used := map[string]int64{}
	for p := range s.b.partitions.All() {
		if l := p.Log(); l != nil {
			used[filepath.Dir(l.Dir())] += l.View().Size
		}
	}
	disks := make([]inspect.Disk, len(s.b.dirs.Opened()))
	for i, d := range s.b.dirs.Opened() {
		free, err := d.FS.FreeBytes(d.Path)
		disks[i] = inspect.Disk{Path: d.Path, Free: free, Used: used[filepath.Clean(d.Path)], Fault: cmp.Or(d.Failure(), d.LacksRoom(), err)}
	}
	return disks
}

// Full implements mirror.Storage.
func (s mirrorStorage) Full(id meta.PartitionID) error {
	p, ok := s.b.partitions.Lookup(id.Topic, id.Number)
	if !ok || p.Dir() == nil {
		return nil
	}
	return p.Dir().CheckSpace()
}
