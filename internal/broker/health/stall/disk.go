package stall

import (
	"context"
	"os"
	"path/filepath"
)

const probeFile = "stall-probe"

// Disk probes a directory by writing one byte of a file without a name, so that the directory does not change.
type Disk struct {
	Dir string
	// Name tells the files of two probes in one directory apart while they are opened.
	Name string
	file *os.File
}

// Write ignores errors: a disk that returns them does not hang, and the logs handle a full or failed one.
func (d *Disk) Write(context.Context) {
	if d.file == nil {
		file, err := os.Create(filepath.Join(d.Dir, probeFile+d.Name))
		if err != nil {
			return
		}
		_ = os.Remove(file.Name())
		d.file = file
	}
	_, _ = d.file.WriteAt([]byte{0}, 0)
}

// Sync is Write, and waits until the byte is on the disk.
func (d *Disk) Sync(ctx context.Context) {
	d.Write(ctx)
	if d.file != nil {
		_ = d.file.Sync()
	}
}

// Close must follow the last Write.
func (d *Disk) Close() {
	if d.file != nil {
		_ = d.file.Close()
	}
}
