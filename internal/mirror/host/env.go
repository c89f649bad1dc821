package host

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"sync"

	"tidemark/internal/base/clock"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
	"tidemark/internal/telemetry"
)

// Env is what all mirrors of a node share: the node, the event log and the writer of
// partition records. It holds no state of any single mirror.
type Env struct {
	Options
	Journal *eventlog.Journal
	// Ctx carries the clock and ends when the node shuts down.
	Ctx context.Context
	// KafkaWrites has this node's writes that a Kafka cluster may still execute.
	KafkaWrites source.OpenWrites

	writer *writer
	cancel context.CancelFunc
	work   sync.WaitGroup
}

// NewEnv starts the writer of partition records. Close stops it.
func NewEnv(o Options) *Env {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Context == nil {
		o.Context = context.Background()
	}
	env := &Env{Options: o, Journal: eventlog.New(o.Node.NodeID(), o.Events, o.EventHistory, eventMetrics(o.Metrics))}
	env.Ctx, env.cancel = context.WithCancel(o.Context)
	env.writer = newWriter(env)
	env.Start(env.writer.loop)
	return env
}

// Start runs f in a goroutine that Close waits for.
func (env *Env) Start(f func()) { clock.Go(env.Ctx, &env.work, f) }

// TryStart is Start for a request, which may arrive during Close. It reports whether f was started.
func (env *Env) TryStart(f func()) bool { return clock.TryGo(env.Ctx, &env.work, f) }

// Close cancels the context and waits for the node's goroutines.
func (env *Env) Close() {
	clock.Stop(env.Ctx, env.cancel, &env.work)
	env.KafkaWrites.Close()
}

// Emit adds an event to the event log and logs it.
func (env *Env) Emit(e status.Event) { env.Journal.Add(env.Logger, e) }

func eventMetrics(m *telemetry.Metrics) *telemetry.Events {
	if m == nil {
		return nil
	}
	return m.Events
}

// draw gives a random number in [0, n).
func (env *Env) draw(n int64) int64 {
	if env.Jitter != nil {
		return env.Jitter(n)
	}
	return rand.Int64N(n)
}
