package verify

import (
	"context"

	"tidemark/internal/mirror/host"
)

// throttles returns the limits in force: that of a background verification, and that of the whole mirror.
func (v *verification) throttles() (list []*host.Throttle) {
	if v.throttle != nil {
		list = append(list, v.throttle)
	}
	if v.link != nil && v.link.Settings().TotalBytesPerSec > 0 {
		list = append(list, v.link.Throttle)
	}
	return list
}

// awaitThrottles waits until a fetch is allowed. It is false if ctx ends first.
func (v *verification) awaitThrottles(ctx context.Context) bool {
	for _, t := range v.throttles() {
		if !t.Wait(ctx) {
			return false
		}
	}
	return true
}

func (v *verification) charge(bytes int64) {
	for _, t := range v.throttles() {
		t.Take(bytes)
	}
}
