// Package sourcehealth observes what is down at a mirror's source: the link, single brokers, the controller, and
// partitions that have no leader or too few in-sync replicas. Mirroring does not depend on it, but a failover
// and the readers of the source's transactions use it to skip silent brokers.
package sourcehealth

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

const (
	// A broker that stops responding is reported within pingInterval + silentAfter.
	pingInterval = 2 * time.Second
	silentAfter  = types.Millis(5000)
	// pingTimeout allows for a new connection with TLS and SASL.
	pingTimeout = 12 * time.Second
	// deniedPause follows a request that the source has denied, because it logs each of those.
	deniedPause = types.Millis(60_000)
	// unlistedFor is how long a silent broker is still reported after the source has removed it. Requests that wait
	// for it need that time to time out, and to succeed elsewhere.
	unlistedFor = types.Millis(45_000)
)

// Client is what the watcher asks of the source, as source.Client describes it.
type Client interface {
	Observe(see func(m *source.Metadata, isComplete bool))
	Ping(ctx context.Context, broker source.Broker) error
	SetSilent(addresses []string)
	ProbeController(ctx context.Context, broker source.Broker, timeout time.Duration) error
	MinInSync(ctx context.Context, broker types.BrokerID, topics []string) (map[string]int, error)
}

// Deps is all that the watcher may use.
type Deps struct {
	Client Client
	Now    func() types.Millis
	// IsWanted reports whether the mirror may contact its source now.
	IsWanted func() bool
	// IsMirrored reports whether the mirror selects a topic.
	IsMirrored func(topic string) bool
}

// Watcher observes one source from one node. It lists no topics itself, but reads the listings that its client makes
// for others. A nil Watcher reports nothing.
type Watcher struct {
	Deps

	mu sync.Mutex
	// guards the following
	brokers    map[types.BrokerID]*broker
	topics     map[string]*topic
	controller controller
}

// broker is one that the source lists.
type broker struct {
	source.Broker
	// respondedAt is 0 before the first response.
	respondedAt types.Millis
	// waitingSince is when the first ping after the last response was sent, or 0.
	waitingSince types.Millis
	isPinging    bool
	nextPingAt   types.Millis
	// unlistedAt is when a listing first left it out, or 0.
	unlistedAt types.Millis
}

func (b *broker) isSilent(now types.Millis) bool {
	return b.waitingSince > 0 && now-b.waitingSince >= silentAfter
}

func (b *broker) responds(now types.Millis) bool { return b.respondedAt > 0 && !b.isSilent(now) }

// New returns a watcher. The caller runs Loop.
func New(d Deps) *Watcher {
	w := &Watcher{Deps: d}
	w.forget()
	d.Client.Observe(w.see)
	return w
}

// Loop probes the source until ctx ends.
func (w *Watcher) Loop(ctx context.Context) {
	var work sync.WaitGroup
	defer clock.Join(ctx, &work)
	clock.Go(ctx, &work, func() {
		for clock.Sleep(ctx, probeInterval) == nil {
			w.readMinInSync(ctx)
			w.probeController(ctx)
		}
	})
	for clock.Sleep(ctx, pingInterval) == nil {
		if !w.IsWanted() {
			w.forget()
		}
		w.Client.SetSilent(w.silent())
		for _, b := range w.beginPings() {
			clock.Go(ctx, &work, func() { w.ping(ctx, b) })
		}
	}
}

func (w *Watcher) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.brokers, w.topics, w.controller = map[types.BrokerID]*broker{}, map[string]*topic{}, controller{}
}

// see takes in a listing.
func (w *Watcher) see(m *source.Metadata, isComplete bool) {
	if !w.IsWanted() {
		return
	}
	now := w.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	listed := make(map[types.BrokerID]*broker, len(m.Brokers))
	for _, b := range m.Brokers {
		listed[b.ID] = w.brokers[b.ID]
		if old := listed[b.ID]; old == nil || old.Broker != b {
			listed[b.ID] = &broker{Broker: b}
		}
		listed[b.ID].unlistedAt = 0
	}
	for id, b := range w.brokers {
		if listed[id] != nil || !b.isSilent(now) {
			continue
		}
		if b.unlistedAt == 0 {
			b.unlistedAt = now
		}
		if now-b.unlistedAt < unlistedFor {
			listed[id] = b
		}
	}
	w.brokers = listed
	w.seeTopics(m.Topics, isComplete, now)
}

// beginPings returns the brokers that are due, and marks them as being pinged.
func (w *Watcher) beginPings() (due []*broker) {
	now := w.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, b := range w.brokers {
		if b.isPinging || now < b.nextPingAt {
			continue
		}
		b.isPinging = true
		if b.waitingSince == 0 {
			b.waitingSince = now
		}
		due = append(due, b)
	}
	return due
}

func (w *Watcher) ping(ctx context.Context, b *broker) {
	ctx, cancel := clock.WithTimeout(ctx, pingTimeout)
	defer cancel()
	err := w.Client.Ping(ctx, b.Broker)
	now := w.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	b.isPinging = false
	switch {
	case err == nil:
		b.respondedAt, b.waitingSince = now, 0
	case source.IsRejection(err), errors.Is(err, source.ErrTooOld): // it runs, but is of no use as a witness
		b.respondedAt, b.waitingSince, b.nextPingAt = 0, 0, now+deniedPause
	}
}

// responsive returns the brokers that have responded to their last ping, by id.
func (w *Watcher) responsive() (list []source.Broker) {
	now := w.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(w.brokers)) {
		b := w.brokers[id]
		isOverdue := b.waitingSince > 0 && now-b.waitingSince > types.Millis(pingInterval.Milliseconds())
		if b.respondedAt > 0 && !isOverdue {
			list = append(list, b.Broker)
		}
	}
	return list
}

// Health returns what is down at the source, apart from mirrored partitions.
func (w *Watcher) Health(node types.BrokerID) *status.SourceHealth {
	if w == nil {
		return nil
	}
	now := w.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	health := &status.SourceHealth{Node: node}
	silent := status.Outage{Kind: status.OutageUnresponsive, Since: now}
	var lastContact types.Millis
	for _, id := range slices.Sorted(maps.Keys(w.brokers)) {
		b := w.brokers[id]
		health.Responds = health.Responds || b.responds(now)
		if b.isSilent(now) {
			silent.Brokers = append(silent.Brokers, id)
			silent.Since = min(silent.Since, b.waitingSince)
			lastContact = max(lastContact, b.waitingSince)
		}
	}
	if len(silent.Brokers) > 0 && len(silent.Brokers) == len(w.brokers) {
		health.Outages = []status.Outage{{Kind: status.OutageUnreachable, Since: lastContact}}
		return health
	}
	if len(silent.Brokers) > 0 {
		health.Outages = append(health.Outages, silent)
	}
	if w.controller.isMissing() {
		health.Outages = append(health.Outages, status.Outage{Kind: status.OutageNoController, Since: w.controller.failingSince})
	}
	health.Outages = append(health.Outages, w.internalOutages(now)...)
	return health
}
