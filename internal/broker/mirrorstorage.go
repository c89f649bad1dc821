package broker

import (
	"cmp"
	"fmt"
	"path/filepath"

	"tidemark/internal/broker/mirror/inspect"
	"tidemark/internal/core/meta"
)

// mirrorStorage implements mirror.Storage.
type mirrorStorage struct{ b *Broker }

// Disks implements mirror.Storage.
func (s mirrorStorage) Disks() []inspect.Disk {
	used := map[string]int64{}
	for p := range s.b.Partitions() {
		if l := p.Log(); l != nil {
			used[filepath.Dir(l.Dir())] += l.View().Size
		}
	}
	disks := make([]inspect.Disk, len(s.b.dirs))
	for i, d := range s.b.dirs {
		free, err := d.fs.FreeBytes(d.path)
		disks[i] = inspect.Disk{Path: d.path, Free: free, Used: used[filepath.Clean(d.path)], Fault: cmp.Or(d.failure(), d.lacksRoom(), err)}
	}
	return disks
}

// Full implements mirror.Storage.
func (s mirrorStorage) Full(id meta.PartitionID) error {
	p, ok := s.b.Partition(id.Topic, id.Number)
	if !ok || p.dir == nil {
		return nil
	}
	if free, err := p.dir.fs.FreeBytes(p.dir.path); err == nil && free < roomProbeBytes {
		return fmt.Errorf("log directory %s has %d bytes free; writes resume once there is room", p.dir.path, free)
	}
	return p.dir.lacksRoom()
}
