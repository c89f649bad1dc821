package quota

import (
	"math"
	"sync"
	"time"
)

const (
	// burst is how much unused quota a client can save up, as with Kafka's default windows.
	burst = 10 * time.Second
	// Request quotas delay a client by at most one of those windows at a time.
	maxRequestThrottle = time.Second
	maxThrottle        = math.MaxInt32 * time.Millisecond
	// maxAccountBytes bounds the memory of accounts, since clients choose their ids.
	maxAccountBytes = 32 << 20
)

// Usage tracks how much of their quotas clients have used. The zero value is ready for concurrent use.
type Usage struct {
	mu      sync.Mutex
	buckets map[account]*bucket
	bytes   int
	swept   time.Time
}

// bucket is a leaky bucket that drains at the quota's rate.
type bucket struct {
	level, rate float64
	at          time.Time
}

func (b *bucket) drain(now time.Time) {
	if now.After(b.at) {
		b.level, b.at = max(b.level-b.rate*now.Sub(b.at).Seconds(), 0), now
	}
}

func (a account) size() int { return 128 + len(a.user) + len(a.client) }

// Charge records an amount and returns how long the client must pause to be within its quota.
func (u *Usage) Charge(l Limit, amount int64, now time.Time) time.Duration {
	if l.Rate == 0 {
		return 0
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	b := u.bucket(l.account, now)
	b.drain(now)
	longest := maxThrottle
	if l.account.key == Request {
		longest = maxRequestThrottle
	}
	b.rate, b.level = l.Rate, min(b.level+float64(amount), l.Rate*(burst+longest).Seconds())
	return max(time.Duration(b.level/b.rate*float64(time.Second))-burst, 0).Round(time.Millisecond)
}

func (u *Usage) bucket(a account, now time.Time) *bucket {
	if b := u.buckets[a]; b != nil {
		return b
	}
	if u.buckets == nil {
		u.buckets = map[account]*bucket{}
	}
	if now.Sub(u.swept) > burst {
		u.swept = now
		for idle, b := range u.buckets {
			if b.drain(now); b.level == 0 {
				delete(u.buckets, idle)
				u.bytes -= idle.size()
			}
		}
	}
	if u.bytes > maxAccountBytes {
		a.client = "" // further client ids of this user share one account
	}
	if u.buckets[a] == nil {
		u.buckets[a] = &bucket{at: now}
		u.bytes += a.size()
	}
	return u.buckets[a]
}
