package partition

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/ids"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/log"
	"tidemark/internal/telemetry"
)

// Options are the dependencies of a Set.
type Options struct {
	Config  *config.Broker
	Dirs    *logdir.Set
	IDs     ids.Source
	Logger  *slog.Logger
	Metrics *telemetry.Metrics
	// Now is the wall clock; Ticks is a monotonic one.
	Now, Ticks func() types.Millis
	// Context carries the node's clock and ends when the node closes. Work counts the goroutines that partitions start.
	Context context.Context
	Work    *sync.WaitGroup
	// Turns is set by the simulator. It schedules the shards' events in place of
	// goroutines, and makes All iterate in a fixed order.
	Turns func(f func())
	Rules Rules
	// SequenceGap is called for each gap that a producer continues across. It must not block.
	SequenceGap func(SequenceGap)
	// Retention returns the limits that are in force now.
	Retention func() func(meta.PartitionID, *meta.PartitionRecord) log.Limits
	// ReleaseRecords returns once a return to Kafka can do without a partition's records below an offset.
	ReleaseRecords func(ctx context.Context, tp types.TopicPartition, below types.Offset) error
	// OpenFirst is how many of the most recently written logs are never deferred; 0 means the default.
	OpenFirst int
}

// Set is the partitions that a node holds, and the shards that run them.
type Set struct {
	cfg     *config.Broker
	env     *environment
	dirs    *logdir.Set
	session *metadata.Session // nil before Start
	turns   func(f func())

	shards     []*shard
	partitions sync.Map // meta.PartitionID → *Partition
	openFirst  int
	backlog    backlog
	isrTicks   int // calls of TickISRs

	// lastConfig caches the configuration of lastTopic: a topic's partitions are applied consecutively.
	lastTopic  *meta.Topic
	lastConfig config.Topic
	// defaults is the configuration of a topic without overrides, as last applied.
	defaults  config.Topic
	compactor atomic.Pointer[compactor]
}

// NewSet returns an empty set, which may be listed and closed without being started.
func NewSet(o Options) *Set {
	cfg := o.Config
	return &Set{cfg: cfg, dirs: o.Dirs, turns: o.Turns, openFirst: cmp.Or(o.OpenFirst, defaultOpenFirst), env: &environment{
		nodeID: cfg.NodeID, flushAcks: cfg.LogFlushAcks, oneDisk: len(cfg.LogDirs) == 1, lagMax: cfg.ReplicaLagTimeMaxMs,
		readFromRack: cfg.Replica.Selector == config.RackAwareSelector,
		now:          o.Now, ticks: o.Ticks, fresh: o.IDs, logger: o.Logger, metrics: o.Metrics, background: o.Work, ctx: o.Context, rules: o.Rules,
		leaderThrottle: &throttle{ticks: o.Ticks}, followerThrottle: &throttle{ticks: o.Ticks}, sequenceGap: o.SequenceGap,
		retention: o.Retention, releaseRecords: o.ReleaseRecords,
	}}
}

// Start starts the shards and begins to open the partitions of the session's image; Settle waits for them.
// It may leave some to OpenBacklog.
// Truncated records go to vault and removed segments to past, which may be nil. Followers fetch
// through fetching. Pass later images to Apply.
func (set *Set) Start(session *metadata.Session, vault log.Keeper, past *history.Store, fetching Fetching) {
	set.session = session
	env := set.env
	env.lapsed, env.ended, env.peer, env.changeISR = session.Lapsed, session.Ended, session.PeerView, session.ChangeISR
	env.image = session.Image
	env.expired = session.Expired
	env.contacts = &followerContacts{
		timeout: types.Millis(set.cfg.Replica.FetchWaitMaxMs) + fetchSlackMs, last: map[types.BrokerID]types.Millis{},
	}
	syncMs := int64(set.cfg.LogFlushBackgroundMs)
	env.syncsOften = syncMs > 0 && syncMs < log.WriteBackAge.Milliseconds()
	env.keeper, env.history, env.fetching = vault, past, fetching
	env.repairs = env.newRepairQueue()
	if wrap := env.rules.Mirrors.Keeper; wrap != nil {
		env.keeper = wrap(vault)
	}
	for i := range int(set.cfg.NumShards) {
		set.shards = append(set.shards, set.newShard())
		set.shards[i].index = i
	}
	image := session.Image()
	set.defaults = set.cfg.Topic(nil)
	for p := range image.Partitions() {
		if t, ok := image.Topic(p.ID.Topic); ok && session.Self().IsReplica(p.Record) {
			set.newPartition(t, p, true)
		}
	}
	set.deferQuiet(image)
	for p := range image.Partitions() {
		set.showPartition(image, p)
	}
}

// newShard makes an event loop; a virtual node's has no goroutine.
func (set *Set) newShard() *shard {
	if set.turns == nil {
		return newShard(set.env.logger)
	}
	s := newInlineShard(set.env.logger)
	s.turns = set.turns
	return s
}

// progressEvery is how often a long start says how far it is.
const progressEvery = 2 * time.Second

// Settle waits until every shard has run what is queued now: at the start, until
// every log outside the backlog is open. A long wait says how far it is.
func (set *Set) Settle(ctx context.Context) error {
	began := clock.Now(ctx)
	return set.awaitShards(ctx, func() {
		open, total := set.countOpen()
		set.tellProgress(open, total, clock.Since(ctx, began))
	})
}

// crowdedShard is how many logs one shard may still have to open when the node registers.
const crowdedShard = 64

// SettleIfCrowded is Settle if a shard has many logs to open. The events of the registration and the elections
// would wait behind them, and could time out.
func (set *Set) SettleIfCrowded(ctx context.Context) error {
	held := map[*shard]int{}
	for p := range set.All() {
		if p.isDeferred() {
			continue
		}
		held[p.shard]++
		if held[p.shard] > crowdedShard {
			return set.Settle(ctx)
		}
	}
	return nil
}

// awaitShards waits for the events queued so far, and calls progress during a long wait.
func (set *Set) awaitShards(ctx context.Context, progress func()) error {
	for _, s := range set.shards {
		done, err := s.afterQueued(ctx)
		if err != nil {
			return err
		}
		for {
			over, err := clock.Wait(ctx, progressEvery, done)
			if err != nil {
				return err
			}
			if over {
				break
			}
			progress()
		}
	}
	return nil
}

// countOpen counts the partitions outside the backlog.
func (set *Set) countOpen() (open, total int) {
	for p := range set.All() {
		if !p.isDeferred() {
			total++
		}
		if p.Log() != nil {
			open++
		}
	}
	return open, total
}

// tellProgress says how many logs are open, at which rate, and how long the rest may take.
func (set *Set) tellProgress(open, total int, took time.Duration) {
	if open == 0 || open == total {
		return
	}
	rest := time.Duration(float64(took) / float64(open) * float64(total-open))
	set.env.logger.Info("opening partitions", "open", open, "of", total, "perSecond", int(float64(open)/took.Seconds()), "remaining", rest.Round(time.Second))
}
