// Package monitor reports conditions of a node and its cluster that need an operator:
// leaderless partitions, elections that may have lost records, full disks and a metadata
// store that is filling up. A condition produces one event when it begins and one when it
// ends, however many partitions it affects.
//
// The package starts no goroutines. Its owner polls each monitor from one goroutine.
package monitor

// Event kinds.
const (
	PartitionsOffline = "PARTITIONS_OFFLINE"
	PartitionsOnline  = "PARTITIONS_ONLINE"
	LeaderRecovered   = "LEADER_RECOVERED"
	UncleanElection   = "UNCLEAN_ELECTION"
	DiskFull          = "DISK_FULL"
	DiskAvailable     = "DISK_AVAILABLE"
	LogDamaged        = "LOG_DAMAGED"
	LogIntact         = "LOG_INTACT"
	MetadataSpace     = "METADATA_SPACE"
	MetadataHistory   = "METADATA_HISTORY"
)

// Event is one entry for the event log and the process log.
type Event struct {
	Kind, Message string
	Warning       bool
}

// Disk monitors one log directory.
type Disk struct {
	Path string
	full bool
}

// Poll takes the reason why the directory rejects writes, or nil if it accepts them.
func (d *Disk) Poll(cause error) []Event {
	if d.full == (cause != nil) {
		return nil
	}
	if d.full = cause != nil; d.full {
		return []Event{{DiskFull, cause.Error() + "; free space on that disk, and producers and mirrors resume automatically", true}}
	}
	return []Event{{DiskAvailable, "log directory " + d.Path + " has free space and accepts writes again", false}}
}
