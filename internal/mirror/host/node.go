package host

import (
	"context"
	"log/slog"
	"net"
	"time"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/transactions"
	nodehealth "tidemark/internal/broker/health"
	"tidemark/internal/broker/ids"
	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/archive"
	"tidemark/internal/storage/history"
	"tidemark/internal/storage/vault"
	"tidemark/internal/storage/vfs"
	"tidemark/internal/telemetry"
)

// Node is the broker that mirrors run on.
type Node interface {
	ClusterID() string
	NodeID() types.BrokerID
	// Image is the newest metadata image (R9).
	Image() *meta.Image
	// Me is this node as the writer of plans (R7).
	Me() control.Me
	// Limits bound one metadata transaction.
	Limits() control.Limits
	// Commit carries out a plan and waits until the image shows the outcome (R8).
	// A refusal is metastore.ErrRefused.
	Commit(ctx context.Context, plan meta.Plan) (meta.Revision, error)
	// Partition finds a partition that this node holds.
	Partition(id types.TopicID, number int32) (Partition, bool)
	// Now is the wall clock.
	Now() types.Millis
	// AskPeer has another broker of this cluster do its part of a verb.
	AskPeer(ctx context.Context, id types.BrokerID, verb string, body []byte, patience time.Duration) ([]byte, error)
	// EndWithin has the transactions that are coordinated here and touch any of the
	// partitions end (transactions.Coordinator).
	EndWithin(ctx context.Context, tps []types.TopicPartition, twoPhase func(id string, reused bool) bool) []transactions.Within
	// Addresses are this cluster's, HOST:PORT, for a mirror elsewhere.
	Addresses() []string
	Forks
}

// Groups is the group coordinator, as far as mirrors need it.
type Groups interface {
	SyncOffsets(
		ctx context.Context, group string, offsets []coordinator.OffsetAndMeta, reported coordinator.Ends,
	) (coordinator.SyncResult, error)
	SyncOffsetsWithin(ctx context.Context, group string, offsets []coordinator.OffsetAndMeta, ends map[types.TopicPartition]types.Offset) (coordinator.SyncResult, error)
	RestoreOffsets(ctx context.Context, group string, offsets []coordinator.OffsetAndMeta) error
	ClampAll(ctx context.Context, cuts []coordinator.Cut) ([]coordinator.Lowered, error)
	ClampAt(ctx context.Context, cuts []coordinator.Cut, offices []coordinator.Office) ([]coordinator.Lowered, error)
	Awaiting(ctx context.Context) ([]group.OffsetRecord, error)
	Positions(ctx context.Context, group string) (_ map[types.TopicPartition]coordinator.OffsetAndMeta, hasMembers bool, _ error)
	ListCommitted(ctx context.Context, group string) ([]coordinator.OffsetAndMeta, error)
	Past(ctx context.Context, cuts []coordinator.Cut) ([]coordinator.Lowered, error)
}

// Options are what a node gives its mirrors.
type Options struct {
	Node   Node
	Groups Groups
	// Transactions takes over the transactions that a promotion keeps.
	Transactions *transactions.Coordinator
	// SetsNoGroupBack is set on a simulated node that runs without a history.
	SetsNoGroupBack bool
	// Config is the node's configuration; its Mirror part holds the defaults of mirrors.
	Config  *config.Broker
	Logger  *slog.Logger
	Metrics *telemetry.Metrics
	// FS and ReportDir are where reports of verifications go; an empty folder: nowhere.
	FS        vfs.FS
	ReportDir string
	// TransactionsDir, on FS, holds the mirrors' transaction histories; if empty, none are kept.
	TransactionsDir string
	// RenumberedDir, on FS, holds the offset tables of renumbered topics.
	RenumberedDir string
	// Events keeps the event log over restarts, nil for none; EventHistory are the
	// lines that it has from earlier. Vault is read for the cuts that it knows of; nil for none.
	Events       eventlog.EventSink
	EventHistory [][]byte
	Vault        VaultLister
	// VaultWriter, GroupTable and Clients serve returns to Kafka, which the simulator does not run.
	VaultWriter VaultWriter
	GroupTable  GroupTable
	Clients     Clients
	// Past is the node's history, and ForkPast creates a fork from it. The simulator has neither.
	Past     *history.Store
	ForkPast func(context.Context, Past, ForkRequest) error
	// ObjectArchive is nil unless archive.url is set.
	ObjectArchive *archive.Service
	// OpenTransactionLogs counts the node's mirrored replicas that have an open transaction. It may be nil.
	OpenTransactionLogs func() int64
	// LogsOpened, unless nil, is closed once all of the node's logs are open. No mirror runs before that.
	LogsOpened <-chan struct{}
	// Lapsed reports that the node's lease may be over. It may be nil.
	Lapsed func() bool
	// WriteAbortMarker appends to a partition that this node leads.
	WriteAbortMarker func(ctx context.Context, producer types.ProducerID, tp types.TopicPartition) error
	// Version is told to sources as the client's software version.
	Version string
	// Context carries the clock that everything runs by (clock.With); nil: the real one.
	Context context.Context
	// Connect makes the client of a source, pinned to a cluster's id unless that is
	// empty; nil: a Kafka client. Jitter draws from [0, n); nil: at random. Both are the simulator's.
	Connect func(cfg *source.Config, clusterID string) Source
	Jitter  func(n int64) int64
	// OwnLogin returns the configuration with which this cluster's nodes connect to each other.
	OwnLogin func() *source.Config
	// DialSource opens the connections to a source. The default is TCP.
	DialSource func(ctx context.Context, address string) (net.Conn, error)
	// Storage is nil on a node without real disks.
	Storage Storage
	// NodeHealth is nil in the simulator, which then runs no readiness probes.
	NodeHealth *nodehealth.Node
	// CredentialProblems names what locks clients out of this node's listeners; it may be nil.
	CredentialProblems func() []string
	// Secured: the listener that other clusters' mirrors are told of wants TLS or a log-in.
	Secured bool
	// IDs names starts, timelines, drills, and topics of sources that don't name them.
	IDs ids.Source
	// Rules are switched off by the simulator alone.
	Rules Rules
}

// VaultLister is the vault, as far as the event log reads it.
type VaultLister interface {
	List() ([]vault.Entry, error)
}
