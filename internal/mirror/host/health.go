package host

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
)

// The syncs whose health is kept; fetchers have one each beside them.
const (
	SyncMetadata = "metadata"
	SyncTopics   = "topics"
	SyncConfigs  = "configs"
	SyncGroups   = "groups"
	SyncACLs     = "acls"
	SyncScram    = "scram"
	SyncSwitch   = "switchover" // the way back of one that was given up
	SyncFailover = "failover"   // the end of one that was ordered
)

// Health keeps, for each sync, when it last went well and what went wrong since.
type Health struct {
	ctx   context.Context // for its clock
	mu    sync.Mutex
	syncs map[string]*health   // guarded by mu
	began map[string]time.Time // of each sync's latest round; guarded by mu
}

type health struct {
	ok      time.Time
	okBegan time.Time // when the round that ended at ok began; may be zero
	err     string
	// Of a trouble that lasts: its latest cause, since when, which texts were new in it
	// (textsMax at most), and when it is told again, every after that.
	cause  error
	since  time.Time
	texts  map[string]bool
	tellAt time.Time
	every  time.Duration
	// detail says what the last round found.
	detail string
	notes  []verdict.Note
}

func newHealthBook(ctx context.Context) *Health {
	return &Health{ctx: ctx, syncs: map[string]*health{}, began: map[string]time.Time{}}
}

func (b *Health) get(name string) *health {
	h := b.syncs[name]
	if h == nil {
		h = &health{}
		b.syncs[name] = h
	}
	return h
}

// A trouble that lasts is told again after a minute, and then after twice as long each
// time, up to once an hour.
const (
	tellAgainFirst = time.Minute
	tellAgainMax   = time.Hour
	textsMax       = 64
)

// Begin notes that a round of each sync is about to read the source.
func (b *Health) Begin(names ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, name := range names {
		b.began[name] = clock.Now(b.ctx)
	}
}

// OK notes a success and reports whether an error ended.
func (b *Health) OK(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.get(name)
	ended := h.err != ""
	h.okBegan = b.began[name]
	h.ok, h.err, h.cause, h.texts = clock.Now(b.ctx), "", nil, nil
	return ended
}

// Failed notes an error and reports whether it is a new one in this trouble: what
// brokers that are asked in turns say differs each time, and is no news.
func (b *Health) Failed(name string, err error) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.get(name)
	if h.err == "" || len(h.texts) >= textsMax {
		h.texts = map[string]bool{}
	}
	if h.err == "" {
		h.since = clock.Now(b.ctx)
		h.tellAt, h.every = h.since.Add(tellAgainFirst), tellAgainFirst
	}
	h.err, h.cause = err.Error(), err
	isNew := !h.texts[h.err]
	h.texts[h.err] = true
	return isNew
}

// IsToldAgain reports whether a trouble that lasts is to be told again, and notes that it is.
func (b *Health) IsToldAgain(name string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	h, now := b.get(name), clock.Now(b.ctx)
	if h.err == "" || now.Before(h.tellAt) {
		return false
	}
	h.every = min(2*h.every, tellAgainMax)
	h.tellAt = now.Add(h.every)
	return true
}

// Lasting gives a sync's present trouble, and for how long it has lasted; nil and 0 without any.
func (b *Health) Lasting(name string) (time.Duration, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.get(name)
	if h.err == "" {
		return 0, nil
	}
	return clock.Since(b.ctx, h.since), h.cause
}

// Say notes what a round found.
func (b *Health) Say(name, detail string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.get(name).detail = detail
}

// Note replaces what a sync has to report to the operator.
func (b *Health) Note(name string, notes []verdict.Note) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.get(name).notes = notes
}

// Last gives the present error of a sync and whether it ever went well.
func (b *Health) Last(name string) (err string, everOK bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	h := b.get(name)
	return h.err, !h.ok.IsZero()
}

// Forget drops a sync that is over.
func (b *Health) Forget(name string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.syncs, name)
}

// List gives all syncs by name.
func (b *Health) List() []status.SyncHealth {
	b.mu.Lock()
	defer b.mu.Unlock()
	out := []status.SyncHealth{}
	for name, h := range b.syncs {
		s := status.SyncHealth{Name: name, AgeMs: -1, Error: h.err, Detail: h.detail, Notes: h.notes}
		if !h.ok.IsZero() {
			s.LastSuccess, s.AgeMs = types.Millis(h.ok.UnixMilli()), clock.Since(b.ctx, h.ok).Milliseconds()
		}
		if !h.okBegan.IsZero() {
			s.Began = types.Millis(h.okBegan.UnixMilli())
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b status.SyncHealth) int { return strings.Compare(a.Name, b.Name) })
	return out
}
