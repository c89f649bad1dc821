package kernel

import (
	"time"

	"tidemark/internal/core/types"
)

// Epoch2026 is the wall clock's time when a run begins, in Unix milliseconds.
const Epoch2026 = types.Millis(1_767_225_600_000)

// WallClock is one machine's wall clock: it drifts and jumps. Monotonic time is the kernel's.
type WallClock struct {
	k      *Kernel
	Offset time.Duration
	drift  float64 // parts of one
}

// NewWallClock returns a clock that drifts by the given fraction.
func NewWallClock(k *Kernel, drift float64) WallClock { return WallClock{k: k, drift: drift} }

// Now reads the clock.
func (c *WallClock) Now() types.Millis {
	t := c.k.Now + c.Offset + time.Duration(float64(c.k.Now)*c.drift)
	return Epoch2026 + types.Millis(t/time.Millisecond)
}
