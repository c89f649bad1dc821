package server

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	stdnet "net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/admin"
	"tidemark/internal/broker/api"
	"tidemark/internal/broker/clients/quiesce"
	"tidemark/internal/broker/controller"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/broker/follow"
	"tidemark/internal/broker/health/stall"
	"tidemark/internal/broker/ids"
	"tidemark/internal/broker/listeners"
	"tidemark/internal/broker/logdir"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/broker/monitor"
	"tidemark/internal/broker/partition"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/embed"
	"tidemark/internal/mirror"
	"tidemark/internal/mirror/follow/reserved"
	"tidemark/internal/protocol/net"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/journal"
	"tidemark/internal/storage/log"
	"tidemark/internal/storage/vault"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/telemetry"
)

// Options are what tests and commands give a broker beside its configuration. The zero value is right for a node.
type Options struct {
	Logger *slog.Logger        // nil: silent
	FS     vfs.FS              // nil: the operating system's
	Now    func() types.Millis // nil: the wall clock
	// Version is the program's, for the registration.
	Version string
	// Features are the levels that the program supports; nil: as it does. Tests
	// play older and newer programs.
	Features meta.Features
	// HTTPAddr is what the registration says of the admin API; empty: the configuration's http.listener.
	HTTPAddr string
	// Store replaces the metadata store that the configuration names; the caller closes it.
	Store metastore.Store
	// DialPeer makes the connections to other brokers; nil: TCP as usual.
	DialPeer func(ctx context.Context, address string) (stdnet.Conn, error)
	// Listen binds the Kafka listeners, and DialSource connects to the mirrors' sources. Both default to TCP.
	Listen     func(address string) (stdnet.Listener, error)
	DialSource func(ctx context.Context, address string) (stdnet.Conn, error)
	// OpenFirst is how many logs a starting node opens before it serves clients; 0 means the default.
	OpenFirst int
	// Progress, if not nil, follows the start.
	Progress *StartProgress
	// Upcoming, if not nil, reserves the topic names of mirrors that the caller creates after Open.
	Upcoming *reserved.Upcoming

	virtual *VirtualOptions // the simulator's
}

// Broker is one running node. Open makes it.
type Broker struct {
	cfg     *config.Broker
	opts    Options
	logger  *slog.Logger
	fs      vfs.FS
	rules   partition.Rules // zero outside the simulator
	metrics *telemetry.Metrics
	counts  *apiMetrics
	audit   *telemetry.Audit

	self       metadata.Identity
	dirs       *logdir.Set
	session    *metadata.Session // nil until the metadata has been read
	partitions *partition.Set

	store     metastore.Store
	closeMeta func() error
	quorum    *embed.Server // nil with a store of somebody else's
	// controller is this node's part in the cluster's office.
	controller *controller.Controller
	elected    monitor.Elections
	leaderless monitor.Leaderless
	stalls     stall.Watch

	// fetchers fetch for partitions that follow other brokers, over the listener interBroker.
	fetchers    *follow.Fetchers
	peerClient  *source.Client // of the listener between brokers; nil in the simulator, but for transactions
	interBroker string
	// ownLogIn is this node's at other brokers; nil where the listener between them wants none, or it has none.
	ownLogIn *source.SASLConfig
	topics   *admin.Topics
	ids      *admin.ProducerIDs
	fresh    ids.Source               // of whatever the node names
	services atomic.Pointer[services] // nil until they were started
	vault    *vault.Vault
	history  *history.Store   // nil in the simulator
	events   *journal.Journal // nil until the mirrors are started
	chores   *chores

	server      *net.Server
	gate        *gate
	addrs       []meta.Endpoint
	credentials listeners.Credentials

	ctx    context.Context // ends when the broker closes
	cancel context.CancelFunc
	work   sync.WaitGroup
	failed atomic.Pointer[error]
	done   chan struct{} // closed when failed is set
	ready  atomic.Bool
	closed sync.Once
	// closeErr is what the first Close found.
	closeErr error
	started  time.Time
}

// Open starts a node and returns once every log is open; clients may be served earlier. The error names what
// is in the way: a busy port, a folder of another cluster or node, a store that can't be reached.
func Open(ctx context.Context, cfg *config.Broker, opts Options) (*Broker, error) {
	b := newBroker(cfg, opts)
	if err := b.start(ctx); err != nil {
		return nil, errors.Join(err, b.abort())
	}
	b.logger.Info("node is ready", "node", cfg.NodeID, "cluster", b.ClusterID(), "listeners", b.describeListeners(),
		"partitions", b.partitions.Len(), "took", time.Since(b.started).Round(time.Millisecond))
	return b, nil
}

func newBroker(cfg *config.Broker, opts Options) *Broker {
	if opts.Logger == nil {
		opts.Logger = telemetry.Discard()
	}
	if opts.FS == nil {
		opts.FS = vfs.OS()
	}
	if opts.Features == nil {
		opts.Features = meta.SupportedFeatures()
	}
	if opts.Now == nil {
		opts.Now = func() types.Millis { return types.Millis(time.Now().UnixMilli()) }
	}
	ctx, metrics, fresh := context.Background(), telemetry.New, ids.Source(ids.System)
	var rules partition.Rules
	var turns func(func())
	if opts.virtual != nil {
		rules, turns = opts.virtual.Rules, opts.virtual.Turns
		ctx, metrics, fresh = opts.virtual.context(ctx), opts.virtual.metrics, opts.virtual.IDs
	}
	ctx, cancel := context.WithCancel(ctx)
	b := &Broker{
		cfg: cfg, opts: opts, logger: opts.Logger, fs: withReserve(opts.FS), metrics: metrics(),
		ctx: ctx, cancel: cancel, started: clock.Now(ctx), done: make(chan struct{}), fresh: fresh, rules: rules,
		self: metadata.Identity{NodeID: cfg.NodeID, Process: fresh.Fresh(), KeepsEpoch: rules.KeepsEpoch},
	}
	b.gate, b.counts = newGate(b.metrics.Requests), newAPIMetrics(b.metrics)
	b.audit = telemetry.NewAudit(b.metrics, b.logger)
	b.dirs = logdir.NewSet(logdir.Options{
		Config: cfg, FS: b.fs, IDs: fresh, Logger: b.logger, Metrics: b.metrics, Failed: b.dirFailed,
		After: func(delay types.Millis, f func()) { b.chores.after(delay, f) }, TrustOldMetadata: rules.TrustOldMetadata, IgnoreNodeRecord: rules.IgnoreNodeRecord,
	})
	b.partitions = partition.NewSet(partition.Options{
		Config: cfg, Dirs: b.dirs, IDs: fresh, Logger: b.logger, Metrics: b.metrics, Context: ctx, Work: &b.work, Turns: turns, Rules: rules, SequenceGap: producerSources{b}.sequenceGap,
		OpenFirst: opts.OpenFirst, Now: opts.Now, ReleaseRecords: b.releaseRecords,
		Retention: func() func(meta.PartitionID, *meta.PartitionRecord) log.Limits { return expiryRules(b).Retention() },
		Ticks:     func() types.Millis { return types.Millis(clock.Since(ctx, b.started).Milliseconds()) },
	})
	return b
}

// start is the whole way up, each step undone by abort or Close.
func (b *Broker) start(ctx context.Context) error {
	steps := []struct {
		name string
		do   func(context.Context) error
	}{
		{"open the log dirs", b.openDirs},
		{"prepare the disk reserve", b.guardDirs},
		{"listen", b.listen},
		{"open the metadata store", b.openStore},
		{"find the cluster", b.adoptCluster},
		{"read the metadata", b.readImage},
		{"allocate the disk reserve", b.keepReserve},
		{"open the vault", b.openVault},
		{"open the history", b.openHistory},
		{"open the partitions", b.openPartitions},
		{"register", b.register},
		{"set up inter-broker authentication", b.settleOwnLogIn},
		{"start the services", b.startServices},
	}
	for i, s := range steps {
		b.opts.Progress.begin(startStep{s.name, i + 1, len(steps), b.partitions})
		if err := s.do(ctx); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	b.ready.Store(true)
	return nil
}

// Config is the node's configuration.
func (b *Broker) Config() *config.Broker { return b.cfg }

// ClusterID is the id of the cluster this node belongs to.
func (b *Broker) ClusterID() string { return b.dirs.ClusterID() }

// NodeID is this node's id.
func (b *Broker) NodeID() types.BrokerID { return b.cfg.NodeID }

// KafkaAddr is host:port of the first listener, as advertised.
func (b *Broker) KafkaAddr() string {
	if len(b.addrs) == 0 {
		return ""
	}
	return config.Listener{Host: b.addrs[0].Host, Port: b.addrs[0].Port}.Addr()
}

// Endpoints are the listeners as advertised, in the order of the configuration.
func (b *Broker) Endpoints() []meta.Endpoint { return b.addrs }

// Image is the newest metadata image, never nil on an open broker.
func (b *Broker) Image() *meta.Image { return b.session.Image() }

// Gatherer is what /metrics serves.
func (b *Broker) Gatherer() prometheus.Gatherer { return b.metrics.Gatherer() }

// Metrics are the node's counters.
func (b *Broker) Metrics() *telemetry.Metrics { return b.metrics }

// Audit is told who is refused what.
func (b *Broker) Audit() *telemetry.Audit { return b.audit }

// Now is the broker's wall clock.
func (b *Broker) Now() types.Millis { return b.opts.Now() }

// Topics changes and describes topics.
func (b *Broker) Topics() api.Topics { return b.topics }

// services are what works on top of the partitions.
type services struct {
	groups  *coordinator.Coordinator
	txns    *transactions.Coordinator
	mirrors *mirror.Mirrors // nil in a virtual node that has none
	// requests is set before the node is ready, except in a virtual node.
	requests atomic.Pointer[quiesce.Gate]
}

// Groups is the group coordinator.
func (b *Broker) Groups() *coordinator.Coordinator { return b.services.Load().groups }

// Mirrors are the node's mirrors.
func (b *Broker) Mirrors() *mirror.Mirrors { return b.services.Load().mirrors }

// Vault holds what cuts removed.
func (b *Broker) Vault() *vault.Vault { return b.vault }

// BrokerEpoch is this node's present registration; false while there is none.
//
// A registration of an earlier process, which the image may show until its lease
// ends, is not this one's: what that process knew and held may be gone (R10).
func (b *Broker) BrokerEpoch() (types.BrokerEpoch, bool) { return b.session.BrokerEpoch() }

// Commit carries out a plan as one transaction and waits until this node's image shows it.
func (b *Broker) Commit(ctx context.Context, plan meta.Plan) (meta.Revision, error) {
	return b.session.Commit(ctx, plan)
}

// Partitions walks the partitions that this node holds, in no order.
func (b *Broker) Partitions() iter.Seq[*partition.Partition] { return b.partitions.All() }

// Partition finds a partition that this node holds, served or not.
func (b *Broker) Partition(id types.TopicID, number int32) (*partition.Partition, bool) {
	return b.partitions.Lookup(id, number)
}

// PartitionByName finds a partition by its topic's name.
func (b *Broker) PartitionByName(topic string, number int32) (*partition.Partition, bool) {
	t, ok := b.Image().TopicByName(topic)
	if !ok {
		return nil, false
	}
	return b.partitions.Lookup(t.ID, number)
}

// Health says whether the process can still do its work: nil, or what ended it.
func (b *Broker) Health() error {
	if err := b.failed.Load(); err != nil {
		return *err
	}
	if b.dirs.AllOffline() {
		return errors.New("every log dir is offline")
	}
	return nil
}

// Serving returns nil if the node is registered and makes progress, and otherwise the reason. A full disk does not count.
func (b *Broker) Serving() error {
	if !b.ready.Load() {
		return errors.New("starting, or shutting down")
	}
	if err := b.Health(); err != nil {
		return err
	}
	return progress(b)
}

// Ready returns nil if the node should get new clients and has room for writes, and otherwise the reason.
func (b *Broker) Ready() error {
	if err := b.Serving(); !stall.TakesClients(err) {
		return err
	}
	for _, d := range b.dirs.Opened() {
		if err := d.LacksRoom(); err != nil {
			return err
		}
	}
	return nil
}

// Done is closed when the node can't do its work any more; Health says why.
func (b *Broker) Done() <-chan struct{} { return b.done }

// fail notes what makes the node useless.
func (b *Broker) fail(err error) {
	if b.failed.CompareAndSwap(nil, &err) {
		b.logger.Error("node is stopping after a fatal error", "err", err)
		close(b.done)
	}
}
