package logdir

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"sync/atomic"
	"time"

	"tidemark/internal/storage/vfs"
	"tidemark/internal/storage/vfs/reserve"
)

const (
	// roomProbeBytes is what a look for room writes: as much as the largest batch that
	// clients send by default (message.max.bytes).
	roomProbeBytes = 1 << 20
	// roomProbeEvery bounds how often a log dir is looked at.
	roomProbeEvery = time.Second
)

// room knows whether a log dir has refused a write because its disk is full. Any
// goroutine may use it. Nothing is written to find out while no write was refused.
type room struct {
	lacking atomic.Bool
	looking atomic.Bool  // somebody looks
	looked  atomic.Int64 // when that was last, in milliseconds since 1970
}

// LacksRoom says that writes to the dir are refused, or nil. After a refusal it tries
// whether there is room again: clients that were sent elsewhere would never tell.
func (d *Dir) LacksRoom() error {
	if d.onReserve() {
		return d.errFull()
	}
	r := &d.room
	if !r.lacking.Load() {
		return nil
	}
	if now := time.Now(); now.Sub(time.UnixMilli(r.looked.Load())) >= roomProbeEvery && r.looking.CompareAndSwap(false, true) {
		r.looked.Store(now.UnixMilli())
		if err := d.tryRoom(); err == nil {
			d.MarkWritable()
		}
		r.looking.Store(false)
	}
	if r.lacking.Load() {
		return d.errFull()
	}
	return nil
}

func (d *Dir) errFull() error {
	return fmt.Errorf("the disk of log dir %s is full: writes are rejected until space is freed", d.Path)
}

// tryRoom writes and removes a file. What a crash leaves of it is written over.
func (d *Dir) tryRoom() error {
	name := path.Join(d.Path, "room"+vfs.TempSuffix)
	f, err := d.FS.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(make([]byte, roomProbeBytes), 0)
	return cmp.Or(err, errors.Join(f.Close(), d.FS.Remove(name)))
}

// onReserve reports whether only the reserve is left on the directory's disk.
func (d *Dir) onReserve() bool {
	r, ok := d.FS.(*reserve.FS)
	return ok && r.Full(d.Path)
}

// MarkFull records that the disk rejected a write for lack of space.
func (d *Dir) MarkFull() { d.room.lacking.Store(true) }

// MarkWritable records that the disk accepted a write.
func (d *Dir) MarkWritable() {
	if d.room.lacking.Load() {
		d.room.lacking.Store(false)
	}
}

// CheckSpace is LacksRoom, but also fails if a batch of the default maximum size would not fit.
func (d *Dir) CheckSpace() error {
	if free, err := d.FS.FreeBytes(d.Path); err == nil && free < roomProbeBytes {
		return fmt.Errorf("log directory %s has %d bytes free; writes resume once there is room", d.Path, free)
	}
	return d.LacksRoom()
}
