package vfs

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestSyncfsOnlyWhereItEqualsFsync(t *testing.T) {
	for _, tc := range []struct {
		release string
		fsType  uint32
		want    bool
	}{
		{"5.17.0", unix.EXT4_SUPER_MAGIC, true},
		{"6.1.0-13-amd64", unix.XFS_SUPER_MAGIC, true},
		{"6.1.0", unix.BTRFS_SUPER_MAGIC, true},
		{"5.16.20", unix.EXT4_SUPER_MAGIC, false},
		{"6.1.0", unix.FUSE_SUPER_MAGIC, false},
		{"6.1.0", unix.NFS_SUPER_MAGIC, false},
		{"6.1.0", unix.OVERLAYFS_SUPER_MAGIC, false},
	} {
		if got := syncfsEqualsFsync(tc.release, tc.fsType); got != tc.want {
			t.Errorf("%+v: %v", tc, got)
		}
	}
}
