package vfs

import "fmt"

// CheckRoom returns an error unless writing so many bytes leaves a twentieth of a disk, or 5 GiB, free.
func CheckRoom(fsys FS, dir string, bytes int64) error {
	free, err := fsys.FreeBytes(dir)
	if err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	var spare int64
	if sized, ok := fsys.(Sized); ok {
		total, _ := sized.TotalBytes(dir) // 0 if it is unknown
		spare = min(total/20, 5<<30)
	}
	if free-bytes < spare {
		return fmt.Errorf("%s has %d bytes free, which is too little to write %d and leave %d", dir, free, bytes, spare)
	}
	return nil
}
