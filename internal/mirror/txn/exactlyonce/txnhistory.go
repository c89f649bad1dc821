package exactlyonce

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/txn/offsetlog"
)

// syncTransactions names the offsets-log reader in the health book.
const syncTransactions = "transactions"

var errHistoryOff = errors.New("mirror.transaction.sample.ms turns reading the source's __consumer_offsets off")

// History runs one offsetlog.Reader for each generation of a mirror, and is its offsetlog.Mirror.
type History struct {
	link    *host.Link
	copiers *copier.Set
	groups  *groupsync.Syncer
	source  Source
	reader  atomic.Pointer[offsetlog.Reader]
	named   atomic.Pointer[namedGroups]

	mu sync.Mutex
	// guards the following
	generation string
	stop       func()
}

// Source is what other parts of the mirror know about the source.
type Source struct {
	// IsWiped asks whether the source has lost its state.
	IsWiped func(context.Context) (bool, error)
	// IsSilent reports a broker that does not respond.
	IsSilent func(address string) bool
	// TxnTopics and Commits return what the source's __transaction_state has shown.
	TxnTopics func() txnhistory.TxnTopics
	Commits   core.CommitLookup
	// Outputs is txnlog.Reader.Outputs, and Undiscovered is metasync.Syncer.Undiscovered.
	Outputs      func(since types.Millis, visit func(types.ProducerID, types.TopicPartition))
	Undiscovered func() (listedAt types.Millis, _ func(types.TopicPartition) bool)
	// HasNoTransactions reports that the source has not created that topic yet.
	HasNoTransactions func() bool
}

// New returns a history that reads nothing until it is started.
func New(link *host.Link, copiers *copier.Set, groups *groupsync.Syncer, source Source) *History {
	return &History{link: link, copiers: copiers, groups: groups, source: source}
}

// Start begins to read the source's offsets topic, if the node keeps histories.
func (h *History) Start() {
	if h.supported() {
		h.link.Spawn(h.loop)
	}
}

// supported is false in the simulator, whose sources have no offsets topic.
func (h *History) supported() bool {
	return h.link.TransactionsDir != "" && h.link.Connect == nil && h.link.Client != nil
}

// Enabled reports whether this node keeps a history for the mirror.
func (h *History) Enabled() bool {
	return h.supported() && h.link.Settings().TransactionSampleMs > 0
}

func (h *History) file() string {
	return filepath.Join(h.link.TransactionsDir, url.PathEscape(h.link.Name)+".history")
}

// loop reports the reader's state until the run ends, and then stops the reader.
func (h *History) loop() {
	for ok := true; ok; ok = host.Sleep(h.link.Ctx, min(mirrorconfig.Duration(h.link.Settings().GroupSyncMs), time.Second)) {
		h.report(h.state())
	}
	h.current()
	if _, exists := h.link.Node.Image().Mirror(h.link.Name); !exists {
		if err := h.link.FS.Remove(h.file()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			h.link.Logger.Warn("cannot remove a deleted mirror's transaction history", "mirror", h.link.Name, "err", err)
		}
	}
}

// current starts or stops the reader as the mirror's record requires, and returns it or nil.
func (h *History) current() *offsetlog.Reader {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, rec, generation := h.link, h.link.Record(), ""
	if h.Enabled() && rec.SourceClusterID != "" && r.Ctx.Err() == nil {
		generation = rec.SourceClusterID + "/" + rec.StartID
	}
	if generation == h.generation {
		return h.reader.Load()
	}
	if h.reader.Swap(nil) != nil {
		h.stop()
	}
	if h.generation = generation; generation == "" {
		return nil
	}
	client := r.Open(r.Client.Config(), rec.SourceClusterID)
	reader := offsetlog.Open(offsetlog.Options{
		Mirror: h, Client: client, FS: r.FS, File: h.file(), Generation: generation, TxnTopics: h.txnTopics,
		Commits: h.commits, IsSilent: h.source.IsSilent,
	})
	h.stop = reader.Start(r.Ctx)
	h.reader.Store(reader)
	return reader
}

func (h *History) txnTopics() txnhistory.TxnTopics {
	if h.copiers.SourceIsMirror() { // its transactions have their coordinators elsewhere
		return txnhistory.TxnTopics{}
	}
	return h.source.TxnTopics()
}

func (h *History) commits(producers []types.ProducerID) core.Commits {
	if h.source.Commits == nil || h.copiers.SourceIsMirror() {
		return core.Commits{}
	}
	return h.source.Commits(producers)
}

// Reader returns the reader of the mirror's present generation, or nil.
func (h *History) Reader() *offsetlog.Reader { return h.current() }

func (h *History) state() offsetlog.State {
	if reader := h.current(); reader != nil {
		return reader.State()
	}
	return h.withoutReader()
}

func (h *History) withoutReader() offsetlog.State {
	if h.link.Settings().TransactionSampleMs > 0 {
		return offsetlog.State{Uncovered: offsetlog.ErrLoading}
	}
	return offsetlog.State{Uncovered: errHistoryOff}
}

// LogStart limits a new log start to what a consistent failover can do without. It returns false
// while the reader is not open or is busy.
func (h *History) LogStart(tp types.TopicPartition, start types.Offset) (limit types.Offset, known bool) {
	if !h.Enabled() {
		return start, true
	}
	if reader := h.reader.Load(); reader != nil {
		return reader.LogStart(tp, start)
	}
	return 0, false
}

// Transactional reports whether the source has shown transactions, or this node cannot tell.
func (h *History) Transactional() bool {
	reader := h.reader.Load()
	return reader == nil || reader.Transactional()
}

// CaughtUp implements expiry.Mirror.
func (h *History) CaughtUp() (at types.Millis, tracked bool) {
	if reader := h.reader.Load(); reader != nil {
		return reader.CaughtUp()
	}
	return types.NoTimestamp, h.Enabled()
}

// Now implements offsetlog.Mirror.
func (h *History) Now() types.Millis { return h.link.Node.Now() }

// Interval implements offsetlog.Mirror.
func (h *History) Interval() time.Duration {
	if !h.link.IsRunning() || h.link.SourceLoss() != nil {
		return 0
	}
	return mirrorconfig.Duration(max(h.link.Settings().TransactionSampleMs, 0))
}

// SourceIntact implements offsetlog.Mirror.
func (h *History) SourceIntact(ctx context.Context) bool {
	wiped, err := h.source.IsWiped(ctx)
	return err == nil && !wiped
}

// Partitions implements offsetlog.Mirror.
func (h *History) Partitions() []types.TopicPartition {
	image := h.link.Node.Image()
	var list []types.TopicPartition
	for _, tp := range h.link.UnpromotedOf(h.link.Name, nil) {
		if _, rec := host.PartitionByName(image, tp); !host.IsOtherLog(rec) {
			list = append(list, tp)
		}
	}
	return list
}

// HasOffsets implements offsetlog.Mirror.
func (h *History) HasOffsets() bool { return len(h.groups.WithOffsets()) > 0 }

// MayHaveTransactions implements offsetlog.Mirror for the replicas on this node.
func (h *History) MayHaveTransactions() bool {
	return h.copiers.CopiedTransaction() || h.copiers.HasOpenTransactions()
}

// Ends implements offsetlog.Mirror.
func (h *History) Ends(ctx context.Context) map[types.TopicPartition]types.Offset {
	known := h.groups.AskEnds(ctx)
	ends := map[types.TopicPartition]types.Offset{}
	for _, tp := range h.Partitions() {
		end, ok := known[tp]
		if !ok {
			end = types.NoOffset
		}
		ends[tp] = end
	}
	return ends
}

// Throttle implements offsetlog.Mirror.
func (h *History) Throttle(ctx context.Context, bytes int64, wait bool) {
	if h.link.Throttle.Take(bytes); wait {
		h.link.Throttle.Wait(ctx)
	}
}
