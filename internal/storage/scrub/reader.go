package scrub

import (
	"context"
	"errors"
	"io"
	"os"
	"syscall"
	"time"
	"unsafe"

	"tidemark/internal/base/clock"
	"tidemark/internal/storage/vfs"
)

const (
	blockBytes = 1 << 20
	// alignment suits direct I/O on devices with sectors of up to 4 KiB.
	alignment = 4 << 10
)

// reader paces the reads of a pass. It serves one file at a time, from one buffer.
type reader struct {
	ctx            context.Context
	bytesPerSecond int64
	buffer         []byte
	// due is when the work so far has been paid for.
	due time.Time
}

func newReader(ctx context.Context, bytesPerSecond int64) *reader {
	buffer := make([]byte, blockBytes+alignment)
	skip := alignment - int(uintptr(unsafe.Pointer(&buffer[0]))%alignment)
	return &reader{ctx: ctx, bytesPerSecond: bytesPerSecond, buffer: buffer[skip : skip+blockBytes], due: clock.Now(ctx)}
}

// spend waits for the time that some work may take. A slow disk earns no burst afterwards.
func (r *reader) spend(cost time.Duration) error {
	wait := max(r.due.Add(cost).Sub(clock.Now(r.ctx)), 0)
	r.due = clock.Now(r.ctx).Add(wait)
	return errors.Join(clock.Sleep(r.ctx, wait), r.ctx.Err())
}

func (r *reader) wrap(f vfs.File) vfs.File {
	paced := &pacedFile{File: f, reader: r}
	if _, isReal := f.Fd(); isReal {
		f.ReleaseFd()
		paced.direct = openDirect(f.Name())
	}
	return paced
}

// pacedFile reads a file in large blocks. Where it can, it bypasses the page cache: that leaves the cache
// to clients, and verifies the disk instead of a copy in memory.
type pacedFile struct {
	vfs.File
	*reader
	direct *os.File // nil without direct I/O
	block  []byte
	start  int64 // of block
}

func (f *pacedFile) ReadAt(b []byte, pos int64) (n int, err error) {
	for n < len(b) {
		at := pos + int64(n)
		if at < f.start || at >= f.start+int64(len(f.block)) {
			if err := f.load(at); err != nil {
				return n, err
			}
		}
		n += copy(b[n:], f.block[at-f.start:])
	}
	return n, nil
}

// load reads the block that begins at or just before a position.
func (f *pacedFile) load(pos int64) error {
	f.start, f.block = pos/alignment*alignment, nil
	n, err := f.readBlock()
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if f.start+int64(n) <= pos {
		return io.EOF
	}
	f.block = f.buffer[:n]
	return f.spend(time.Duration(n) * time.Second / time.Duration(f.bytesPerSecond))
}

func (f *pacedFile) readBlock() (int, error) {
	if f.direct != nil {
		// One call only: after a short read at the end of the file, a second would not be aligned.
		n, err := syscall.Pread(int(f.direct.Fd()), f.buffer, f.start)
		if !errors.Is(err, syscall.EINVAL) && !errors.Is(err, syscall.EINTR) {
			return n, err
		}
	}
	return f.File.ReadAt(f.buffer, f.start)
}

func (f *pacedFile) Close() error {
	if f.direct != nil {
		_ = f.direct.Close() // it was only read
	}
	return f.File.Close()
}
