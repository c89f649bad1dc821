package host

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/mirrorconfig"
)

// Link is one running mirror's connection to its source: the record and settings in force,
// the client, the health of its syncs, and the goroutines that end with it. A mirror gets a
// new Link when its source addresses or client properties change.
type Link struct {
	*Env
	Name string
	// Ctx ends when the link or the node closes.
	Ctx context.Context
	// Client is nil if the client properties are invalid; Source returns the reason.
	Client   Source
	Throttle *Throttle
	Health   *Health
	// IsSilent, which may be nil, reports a broker of the source that periodic syncs should not wait for.
	IsSilent func(address string) bool
	// TopicConfigs holds the result of the last config sync, by topic.
	TopicConfigs atomic.Pointer[map[string]topicconfig.Result]
	// UnsavedLoss holds a loss of the source's state that is not in the mirror's record.
	UnsavedLoss atomic.Pointer[meta.SourceLoss]

	made     *meta.MirrorRecord // the record that the client was built from
	trouble  error              // why there is no client
	record   atomic.Pointer[meta.MirrorRecord]
	settings atomic.Pointer[config.Mirror]
	filter   atomic.Pointer[mirrorconfig.Filter]
	cancel   context.CancelFunc
	work     sync.WaitGroup

	mu     sync.Mutex
	closed bool // guarded by mu
}

// NewLink creates the link for a mirror's record. It starts no goroutine.
func NewLink(env *Env, rec *meta.MirrorRecord) *Link {
	link := &Link{Env: env, Name: rec.Name, made: rec, Health: newHealthBook(env.Ctx)}
	link.Ctx, link.cancel = context.WithCancel(env.Ctx)
	link.SetRecord(rec)
	link.Throttle = NewThrottle(link.Ctx, link.Settings().ThrottleBytesPerSec)
	link.ResetShare()
	cfg, err := mirrorconfig.ClientConfig(rec, link.Settings())
	if err != nil {
		link.trouble = err
		link.Health.Failed(SyncMetadata, err)
		return link
	}
	if len(cfg.Unused) > 0 {
		env.Logger.Warn("ignoring client properties that do not apply to a mirror", "mirror", link.Name, "keys", cfg.Unused)
	}
	link.Client = env.Dial(cfg, rec.SourceClusterID)
	return link
}

// NewDetachedLink creates a link without a client, context or writer, for a caller that
// steps a copier itself.
func NewDetachedLink(o Options, name string, settings *config.Mirror) *Link {
	link := &Link{Env: &Env{Options: o, Journal: eventlog.New(types.NoBroker, nil, nil, nil)}, Name: name}
	link.settings.Store(settings)
	return link
}

// Record returns the record that was set last.
func (link *Link) Record() *meta.MirrorRecord { return link.record.Load() }

// Settings returns the mirror's settings, with the node's as defaults.
func (link *Link) Settings() *config.Mirror { return link.settings.Load() }

// Filter returns the mirror's topic and group filter.
func (link *Link) Filter() *mirrorconfig.Filter { return link.filter.Load() }

// SetRecord puts a new record, with its settings and filter, in force.
func (link *Link) SetRecord(rec *meta.MirrorRecord) {
	s, err := mirrorconfig.SettingsOf(link.Config.Mirror, rec.Settings)
	if err != nil {
		link.Logger.Error("invalid mirror settings", "mirror", link.Name, "err", err)
	}
	before := link.settings.Swap(s)
	f, err := mirrorconfig.NewFilter(rec)
	if err != nil {
		link.Logger.Error("invalid mirror filters", "mirror", link.Name, "err", err)
		f = &mirrorconfig.Filter{}
	}
	link.filter.Store(f)
	link.record.Store(rec)
	if link.Throttle != nil {
		link.Throttle.Set(s.ThrottleBytesPerSec)
		if before.TotalBytesPerSec != s.TotalBytesPerSec {
			link.ResetShare()
		}
	}
}

// ResetShare gives this node an equal part of the whole mirror's rate limit, if there is one.
func (link *Link) ResetShare() {
	share := link.Settings().TotalBytesPerSec
	if share > 0 {
		nodes := len(slices.Collect(link.Node.Image().Brokers()))
		share = max(share/int64(max(nodes, 1)), 1)
	}
	link.Throttle.SetShare(share)
}

// Fits reports whether the link serves the mirror that the record now describes.
func (link *Link) Fits(rec *meta.MirrorRecord) bool {
	if now, then := rec.Return, link.made.Return; now != nil && now.OpenedAt != 0 && (then == nil || then.OpenedAt != now.OpenedAt) {
		return false // a return has changed the source, and may have replaced it
	}
	return rec.CreatedAt == link.made.CreatedAt && slices.Equal(rec.Bootstrap, link.made.Bootstrap) && maps.Equal(rec.ClientConfig, link.made.ClientConfig)
}

// IsRunning reports whether the operator wants the mirror to copy.
func (link *Link) IsRunning() bool { return link.Record().Want == meta.WantRunning }

// Source gives the client, or why there is none.
func (link *Link) Source() (Source, error) {
	if link.Client == nil {
		return nil, fmt.Errorf("mirror %s: %w", link.Name, link.trouble)
	}
	return link.Client, nil
}

// ConfigPolicy returns the rules for copying topic configs.
func (link *Link) ConfigPolicy() topicconfig.Policy {
	return topicconfig.Policy{Node: link.Config, Mirror: link.Settings()}
}

// WantedFrom returns the offset below which the operator chose not to keep a partition's
// records, by its start position or by a retention shorter than the source's.
func (link *Link) WantedFrom(topic string, state *meta.MirrorState, logStart types.Offset) types.Offset {
	if configs := link.TopicConfigs.Load(); configs != nil && (*configs)[topic].Shorter {
		return logStart
	}
	return min(state.ChosenStart, logStart)
}

// NoteFault records a sync's error in its health, and logs it if it is new.
func (link *Link) NoteFault(sync string, err error) {
	if link.Ctx.Err() == nil && link.Health.Failed(sync, err) {
		link.Logger.Warn("mirror sync failed", "mirror", link.Name, "sync", sync, "err", err)
	}
}

// Backoff is the wait before attempt n (1 is the first retry): full jitter below
// a bound that doubles (mirror.retry.backoff.ms, .max.ms).
func (link *Link) Backoff(n int) time.Duration {
	s := link.Settings()
	bound := s.RetryBackoffMs
	for range n - 1 {
		if bound *= 2; bound >= s.RetryBackoffMaxMs {
			bound = s.RetryBackoffMaxMs
			break
		}
	}
	return time.Duration(link.draw(int64(mirrorconfig.Duration(bound)) + 1))
}

// Detached is a context for what the end of the link doesn't end.
func (link *Link) Detached() context.Context {
	if link.Ctx == nil {
		return context.Background()
	}
	return context.WithoutCancel(link.Ctx)
}

// Spawn starts work that Close waits for; after Close it does nothing.
func (link *Link) Spawn(f func()) {
	link.mu.Lock()
	defer link.mu.Unlock()
	if link.closed {
		return
	}
	clock.Go(link.Ctx, &link.work, f)
}

// After runs f after d unless the link ends first.
func (link *Link) After(d time.Duration, f func()) {
	link.Spawn(func() {
		if Sleep(link.Ctx, d) {
			f()
		}
	})
}

// Close ends the link and waits for everything it started.
func (link *Link) Close() {
	link.cancel()
	link.mu.Lock()
	link.closed = true
	link.mu.Unlock()
	if link.Client != nil {
		link.Client.Close()
	}
	clock.Join(link.Ctx, &link.work)
}

// Go is Spawn without the check for a closed link. The caller must rule out that Close has
// finished waiting, for example by running in one of the link's goroutines.
func (link *Link) Go(f func()) { clock.Go(link.Ctx, &link.work, f) }
