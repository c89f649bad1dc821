package host

import (
	"fmt"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/mirror/report/inspect"
)

// Storage is the state of a node's log directories.
type Storage interface {
	Disks() []inspect.Disk
	// Full returns an error if the disk of a local partition has no room for writes.
	Full(id meta.PartitionID) error
}

// DiskFull returns a DISK_FULL error if a local partition's disk has no room.
func DiskFull(s Storage, id meta.PartitionID) error {
	if s != nil {
		if err := s.Full(id); err != nil {
			return fmt.Errorf("%s: %w", core.DiskFull, err)
		}
	}
	return nil
}

// NotWritable says why a promoted partition that is led here rejects writes, or "".
func (env *Env) NotWritable(e *meta.Partition) string {
	rec := e.Record
	part, held := env.Node.Partition(e.ID.Topic, e.ID.Number)
	if !held || !rec.Writable || rec.Leader != env.Node.NodeID() {
		return ""
	}
	if err := DiskFull(env.Storage, e.ID); err != nil {
		return err.Error()
	}
	if _, err := part.LeaderEpoch(); err != nil {
		return "failed over, but not serving: " + err.Error()
	}
	if len(rec.ISR) < rec.MinISRNow() {
		return fmt.Sprintf("NOT_ENOUGH_REPLICAS: %d in sync, min.insync.replicas is %d", len(rec.ISR), rec.MinISRNow())
	}
	return ""
}
