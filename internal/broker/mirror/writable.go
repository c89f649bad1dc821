package mirror

import (
	"fmt"
	"time"

	"tidemark/internal/broker/mirror/inspect"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
)

// Storage is the state of a node's log directories.
type Storage interface {
	Disks() []inspect.Disk
	// Full returns an error if the disk of a local partition has no room for writes.
	Full(id meta.PartitionID) error
}

// diskFull returns a DISK_FULL error if a local partition's disk has no room.
func diskFull(s Storage, id meta.PartitionID) error {
	if s != nil {
		if err := s.Full(id); err != nil {
			return fmt.Errorf("%s: %w", core.DiskFull, err)
		}
	}
	return nil
}

// notWritable says why a promoted partition that is led here rejects writes, or "".
func notWritable(o *Options, e *meta.Partition) string {
	rec := e.Record
	part, held := o.Node.Partition(e.ID.Topic, e.ID.Number)
	if !held || !rec.Writable || rec.Leader != o.Node.NodeID() {
		return ""
	}
	if err := diskFull(o.Storage, e.ID); err != nil {
		return err.Error()
	}
	if _, err := part.LeaderEpoch(); err != nil {
		return "promoted, but not serving: " + err.Error()
	}
	if len(rec.ISR) < rec.MinISRNow() {
		return fmt.Sprintf("NOT_ENOUGH_REPLICAS: %d in sync, min.insync.replicas is %d", len(rec.ISR), rec.MinISRNow())
	}
	return ""
}

// IsWritable reports whether the partition has failed over and accepts writes.
func (p PartitionStatus) IsWritable() bool { return p.Promotion != nil && p.NotWritable == "" }

// A failover waits this long for followers to join the ISR of promoted partitions.
const (
	writablePoll  = 200 * time.Millisecond
	writablePolls = 15
)

// awaitsReplicas reports whether a promoted partition has a leader but takes no writes yet.
func awaitsReplicas(p PartitionStatus) bool { return p.NotWritable != "" && !p.unreported }
