// Package rateshare divides mirror.total.throttle.bytes.per.second among a cluster's nodes. Each
// node publishes its demand, and computes its own share from the demands of all.
package rateshare

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/mirror/host"
)

// Interval is the time between two divisions.
const Interval = time.Second

// Unbounded is the demand of a node that would use any share. It is also assumed for one that does not respond.
const Unbounded = math.MaxInt64

// Divider keeps one node's share up to date.
type Divider struct {
	Throttle *host.Throttle // this node's limit for the mirror
	// Total returns the mirror's limit, which is not positive if there is none.
	Total func() int64
	// Others returns the demand of each other node.
	Others func(context.Context) []int64

	demand atomic.Int64
}

// Demand returns the bytes per second that this node asks for.
func (d *Divider) Demand() int64 {
	if demand := d.demand.Load(); demand > 0 {
		return demand
	}
	return Unbounded
}

// Run adjusts the share until ctx ends or the limit is removed.
func (d *Divider) Run(ctx context.Context) {
	defer d.demand.Store(0)
	before, _ := d.Throttle.Usage()
	for at := clock.Now(ctx); clock.Sleep(ctx, Interval) == nil; {
		total := d.Total()
		if total <= 0 {
			return
		}
		others := d.Others(ctx)
		bytes, limited := d.Throttle.Usage()
		demand := int64(Unbounded)
		if !limited {
			demand = withHeadroom(float64(bytes-before)/clock.Since(ctx, at).Seconds(), total/int64(len(others)+1))
		}
		before, at = bytes, clock.Now(ctx)
		d.demand.Store(demand)
		d.Throttle.SetShare(share(total, demand, others))
	}
}

// withHeadroom lets a node's traffic grow by a quarter, or begin, without waiting for the next division.
func withHeadroom(rate float64, equalShare int64) int64 {
	return max(int64(1.25*rate), equalShare/10, 1)
}

// share returns a node's max-min fair part of the total. What no node asks for is divided equally.
func share(total, own int64, others []int64) int64 {
	demands := append(slices.Clone(others), own)
	slices.Sort(demands)
	for i, demand := range demands {
		equal := total / int64(len(demands)-i)
		if demand > equal {
			return max(min(own, equal), 1)
		}
		total -= demand
	}
	return own + total/int64(len(demands))
}
