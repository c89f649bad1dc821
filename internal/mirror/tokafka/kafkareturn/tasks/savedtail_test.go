package tasks

import (
	"errors"
	"testing"

	"tidemark/internal/storage/vault"
)

// smallDisk has an empty vault, and loses what is written to it from its free space.
type smallDisk struct{ free int64 }

func (d *smallDisk) Usage() vault.Usage        { return vault.Usage{} }
func (d *smallDisk) FreeBytes() (int64, error) { return d.free, nil }

func (d *smallDisk) Write(b []byte) (int, error) {
	d.free -= int64(len(b))
	return len(b), nil
}

func TestConcurrentSavesLeaveHalfOfTheDiskFree(t *testing.T) {
	const size = 100 * roomStep
	disk, chunk := &smallDisk{free: size}, make([]byte, roomStep)
	room := &vaultRoom{vault: disk}
	var saves [16]limitedWriter
	var err error
	for i := 0; err == nil && disk.free > 0; i = (i + 1) % len(saves) {
		saves[i].Writer, saves[i].room = disk, room
		_, err = saves[i].Write(append(chunk, 0))
	}
	if !errors.Is(err, errNoRoom) || disk.free < size/2 || disk.free > size*6/10 {
		t.Errorf("%d of %d bytes are free, after %v", disk.free, size, err)
	}
}
