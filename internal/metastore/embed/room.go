package embed

import (
	"errors"
	"fmt"
	"math"
	"strings"

	"golang.org/x/sys/unix"
)

// roomBytes is what an etcd needs to begin: its log's present file and the next, which
// it allocates, and as much for its database.
const roomBytes = 3 * walSegmentBytes

// freeBytes is the room left on the disk of dir; a very large number if that can't be told.
func freeBytes(dir string) int64 {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return math.MaxInt64
	}
	return int64(st.Bavail) * int64(st.Bsize)
}

// openFault says why a metadata folder can't be opened, and the way out. On a
// full disk that is room, never another folder: the metadata in this one is fine.
func openFault(dir string, free int64, err error) error {
	if errors.Is(err, unix.EADDRINUSE) {
		return fmt.Errorf("the metadata member cannot listen: %w; free the port and start again, because other members know this address", err)
	}
	if errors.Is(err, unix.EADDRNOTAVAIL) {
		return fmt.Errorf("the metadata member cannot listen: %w; set metadata.host to this machine's present name or address", err)
	}
	if free < roomBytes {
		return fmt.Errorf("metadata directory %s can't be opened: its disk has %d MiB left and the metadata store needs %d MiB to begin: make room and start again (%w)",
			dir, free>>20, roomBytes>>20, err)
	}
	if strings.Contains(err.Error(), "permission denied") { // etcd does not wrap every error
		return fmt.Errorf("metadata directory %s can't be opened: %w; make the user that runs the node the owner of its files (chown -R)", dir, err)
	}
	return fmt.Errorf("metadata directory %s can't be opened: %w; if the directory is damaged, this member cannot start. %s", dir, err, waysOut)
}

// waysOut of a damaged folder, the one that keeps the most first. None touches a record in the log dirs.
var waysOut = "If it is one of several members: " + replaceMember(unknownMember) + ". " +
	"If it is the only member: restore it from a backup (tidemark cluster restore FILE); without one, from its own database (tidemark cluster restore --from-database), " +
	"which lags the log slightly; if that is unreadable too, from the partitions in the log dirs (tidemark cluster restore --from-folders), " +
	"which keeps all records and forgets settings, ACLs and users. Each of them leaves the log dirs' records where they are, and keeps the damaged directory aside"
