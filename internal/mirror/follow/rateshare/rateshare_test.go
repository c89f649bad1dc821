package rateshare

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"tidemark/internal/mirror/host"
)

// TestNodesShareTheLimit runs three nodes for 100 seconds of virtual time.
func TestNodesShareTheLimit(t *testing.T) {
	const total, fetch, seconds = 3000, 100, 100
	for name, c := range map[string]struct{ offered, want [3]int64 }{
		"all lag":             {[3]int64{1e6, 1e6, 1e6}, [3]int64{1000, 1000, 1000}},
		"one lags":            {[3]int64{1e6, 400, 1}, [3]int64{2400, 400, 0}},
		"uneven live traffic": {[3]int64{2000, 200, 200}, [3]int64{2000, 200, 200}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), seconds*time.Second)
			defer cancel()
			var nodes [3]Divider
			var fetched [3]atomic.Int64
			for i := range nodes {
				throttle, d := host.NewThrottle(ctx, -1), &nodes[i]
				throttle.SetShare(total / 3)
				d.Throttle, d.Total = throttle, func() int64 { return total }
				d.Others = func(context.Context) []int64 { return []int64{nodes[(i+1)%3].Demand(), nodes[(i+2)%3].Demand()} }
				go d.Run(ctx)
				go func() {
					for host.Sleep(ctx, fetch*time.Second/time.Duration(c.offered[i])) && throttle.Wait(ctx) {
						throttle.Take(fetch)
						fetched[i].Add(fetch)
					}
				}()
			}
			<-ctx.Done()
			for i, want := range c.want {
				if got := fetched[i].Load() / seconds; got < want*9/10 || got > want+50 {
					t.Errorf("%s: node %d fetched %d bytes a second, want %d", name, i, got, want)
				}
			}
		})
	}
}

func TestSharesAddUpToTheTotal(t *testing.T) {
	for _, demands := range [][]int64{{1}, {10, 20, 30}, {10, Unbounded, Unbounded}, {100, 400, 500}} {
		sum := int64(0)
		for i, own := range demands {
			sum += share(900, own, slices.Concat(demands[:i], demands[i+1:]))
		}
		if sum != 900 {
			t.Errorf("%v get %d", demands, sum)
		}
	}
}
