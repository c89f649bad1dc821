package source

import (
	"context"
	"sync"
	"time"
)

type extensionKey struct{}

// WithExtension makes a request call extend when its timeout ends. While that returns true, the request
// waits as long again for its response.
func WithExtension(ctx context.Context, extend func() bool) context.Context {
	return context.WithValue(ctx, extensionKey{}, extend)
}

// withResponseDeadline is context.WithDeadline with regard to WithExtension.
func withResponseDeadline(ctx context.Context, until time.Time) (context.Context, func()) {
	extend, ok := ctx.Value(extensionKey{}).(func() bool)
	if !ok {
		return context.WithDeadline(ctx, until)
	}
	period := time.Until(until)
	waiting, cancel := context.WithCancelCause(ctx)
	var timer sync.WaitGroup
	timer.Go(func() {
		for more := true; more; more = extend() {
			select {
			case <-waiting.Done():
				return
			case <-time.After(period):
			}
		}
		cancel(context.DeadlineExceeded)
	})
	return extended{waiting}, func() {
		cancel(nil)
		timer.Wait()
	}
}

// extended reports the end of its last extension as a timeout, which closes the connection.
type extended struct{ context.Context }

func (e extended) Err() error {
	if err := context.Cause(e.Context); err == context.DeadlineExceeded {
		return err
	}
	return e.Context.Err()
}
