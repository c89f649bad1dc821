package source

import (
	"math/bits"
	"slices"
	"sync"
	"time"
)

const (
	smallBufferBitsMin = 12
	smallBufferBitsMax = 20
	// largeBufferIdle is how long an unused large buffer is kept, at least.
	largeBufferIdle = 2 * time.Second
)

var (
	smallBuffers [smallBufferBitsMax - smallBufferBitsMin + 1]sync.Pool // by power of two
	largeBuffers freeList
)

func bufferClass(n int) int {
	return max(bits.Len(uint(max(n, 1)-1)), smallBufferBitsMin) - smallBufferBitsMin
}

func takeBuffer(n int) []byte {
	class := bufferClass(n)
	if class >= len(smallBuffers) {
		return largeBuffers.take(n)
	}
	if p, ok := smallBuffers[class].Get().(*[]byte); ok {
		return (*p)[:n]
	}
	return make([]byte, n, 1<<(class+smallBufferBitsMin))
}

func returnBuffer(b []byte) {
	if class := bufferClass(cap(b)); class < len(smallBuffers) {
		smallBuffers[class].Put(&b)
	} else {
		largeBuffers.put(b)
	}
}

// freeList keeps no more buffers than were in use at once. A sync.Pool would keep one per
// processor and size, which multiplies the memory of a catch-up.
type freeList struct {
	mu sync.Mutex
	// guards the following
	free     []freeBuffer // smallest first
	sweeping bool
}

type freeBuffer struct {
	bytes []byte
	idle  bool // unused since the last sweep
}

func (l *freeList) firstOfAtLeast(n int) int {
	i, _ := slices.BinarySearchFunc(l.free, n, func(b freeBuffer, n int) int { return cap(b.bytes) - n })
	return i
}

func (l *freeList) take(n int) []byte {
	var b []byte
	l.mu.Lock()
	if i := min(l.firstOfAtLeast(n), len(l.free)-1); i >= 0 {
		b = l.free[i].bytes // dropped if even the largest is too small
		l.free = slices.Delete(l.free, i, i+1)
	}
	l.mu.Unlock()
	if cap(b) < n {
		return make([]byte, n, n+n/8) // full responses differ slightly in size
	}
	return b[:n]
}

func (l *freeList) put(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free = slices.Insert(l.free, l.firstOfAtLeast(cap(b)), freeBuffer{bytes: b})
	if !l.sweeping {
		l.sweeping = true
		time.AfterFunc(largeBufferIdle, l.sweep)
	}
}

func (l *freeList) sweep() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.free = slices.DeleteFunc(l.free, func(b freeBuffer) bool { return b.idle })
	for i := range l.free {
		l.free[i].idle = true
	}
	if l.sweeping = len(l.free) > 0; l.sweeping {
		time.AfterFunc(largeBufferIdle, l.sweep)
	}
}
