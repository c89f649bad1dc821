//go:build !linux

package vfs

import (
	"math"
	"os"
)

// Other systems serve development only: no lock between processes, no
// preallocation, a full fsync for SyncData.

func flock(*os.File) error                     { return nil }
func unlock(*os.File) error                    { return nil }
func syncData(f *os.File) error                { return f.Sync() }
func preallocate(*os.File, int64, int64) error { return nil }
func freeBytes(string) (int64, error)          { return math.MaxInt64, nil }
func totalBytes(string) (int64, error)         { return math.MaxInt64, nil }

// Inodes returns zeros, which mean that the number is unknown.
func Inodes(string) (free, total int64) { return 0, 0 }

// groupOf: only Linux can sync a whole file system by one of its files.
func groupOf(*os.File) *syncGroup { return nil }
