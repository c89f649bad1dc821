package clock

import (
	"context"
	"sync"
)

// stopping orders each TryGo before or after each Stop. A WaitGroup can panic if it gets
// new work while its Wait is returning.
var stopping sync.RWMutex

// TryGo is Go for a caller that work does not count, and that may therefore run during Stop.
// It starts nothing and returns false once ctx has ended.
func TryGo(ctx context.Context, work *sync.WaitGroup, f func()) bool {
	stopping.RLock()
	defer stopping.RUnlock()
	if ctx.Err() != nil {
		return false
	}
	Go(ctx, work, f)
	return true
}

// Stop calls cancel, which must end the context that is passed to TryGo, and waits for work.
func Stop(ctx context.Context, cancel context.CancelFunc, work *sync.WaitGroup) {
	stopping.Lock()
	cancel()
	stopping.Unlock()
	Join(ctx, work)
}
