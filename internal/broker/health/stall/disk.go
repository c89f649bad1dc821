package stall

import (
	"context"
	"os"
	"path/filepath"
)

const probeFile = "stall-probe"

// Disk probes a directory by syncing one byte of a file without a name, so that the directory does not change.
type Disk struct {
	Dir  string
	file *os.File
}

// Write ignores errors: a disk that returns them does not hang, and the logs handle a full or failed one.
func (d *Disk) Write(context.Context) {
	if d.file == nil {
		file, err := os.Create(filepath.Join(d.Dir, probeFile))
		if err != nil {
			return
		}
		_ = os.Remove(file.Name())
		d.file = file
	}
	_, _ = d.file.WriteAt([]byte{0}, 0)
	_ = d.file.Sync()
}

// Close must follow the last Write.
func (d *Disk) Close() {
	if d.file != nil {
		_ = d.file.Close()
	}
}
