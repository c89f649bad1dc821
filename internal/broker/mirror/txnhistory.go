package mirror

import (
	"context"
	"errors"
	"io/fs"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/broker/mirror/offsetlog"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
)

// syncTransactions names the offsets-log reader in the health book.
const syncTransactions = "transactions"

var errHistoryOff = errors.New("mirror.transaction.sample.ms turns reading the source's __consumer_offsets off")

// txnHistory runs one offsetlog.Reader for each generation of a mirror, and is its offsetlog.Mirror.
type txnHistory struct {
	run    *run
	reader atomic.Pointer[offsetlog.Reader]

	mu sync.Mutex
	// guards the following
	generation string
	stop       func()
}

// supported is false in the simulator, whose sources have no offsets topic.
func (h *txnHistory) supported() bool { return h.run.m.o.HistoryDir != "" && h.run.client != nil }

func (h *txnHistory) enabled() bool {
	return h.supported() && h.run.settings.Load().TransactionSampleMs > 0
}

func (h *txnHistory) file() string {
	return filepath.Join(h.run.m.o.HistoryDir, url.PathEscape(h.run.name)+".history")
}

// loop reports the reader's state until the run ends, and then stops the reader.
func (h *txnHistory) loop() {
	for ok := true; ok; ok = pause(h.run.ctx, min(millis(h.run.settings.Load().GroupSyncMs), time.Second)) {
		h.report(h.state())
	}
	h.current()
	if _, exists := h.run.m.o.Node.Image().Mirror(h.run.name); !exists {
		if err := h.run.m.o.FS.Remove(h.file()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			h.run.m.log.Warn("cannot remove a deleted mirror's transaction history", "mirror", h.run.name, "err", err)
		}
	}
}

// current starts or stops the reader as the mirror's record requires, and returns it or nil.
func (h *txnHistory) current() *offsetlog.Reader {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, rec, generation := h.run, h.run.record.Load(), ""
	if h.enabled() && rec.SourceClusterID != "" && r.ctx.Err() == nil {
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
	client := source.Open(r.client.Config(), source.Options{Logger: r.m.log, SoftwareVersion: r.m.o.Version, ClusterID: rec.SourceClusterID})
	reader := offsetlog.Open(offsetlog.Options{Mirror: h, Client: client, FS: r.m.o.FS, File: h.file(), Generation: generation})
	h.stop = reader.Start(r.ctx)
	h.reader.Store(reader)
	return reader
}

func (h *txnHistory) state() offsetlog.State {
	if reader := h.current(); reader != nil {
		return reader.State()
	}
	return h.withoutReader()
}

func (h *txnHistory) withoutReader() offsetlog.State {
	if h.run.settings.Load().TransactionSampleMs > 0 {
		return offsetlog.State{Uncovered: offsetlog.ErrLoading}
	}
	return offsetlog.State{Uncovered: errHistoryOff}
}

// logStart limits a new log start to what a consistent failover can do without.
func (h *txnHistory) logStart(tp types.TopicPartition, start types.Offset) types.Offset {
	if h == nil || !h.enabled() {
		return start
	}
	if reader := h.reader.Load(); reader != nil {
		return reader.LogStart(tp, start)
	}
	return 0
}

// Now implements offsetlog.Mirror.
func (h *txnHistory) Now() types.Millis { return h.run.m.o.Node.Now() }

// Interval implements offsetlog.Mirror.
func (h *txnHistory) Interval() time.Duration {
	if !h.run.isRunning() {
		return 0
	}
	return millis(max(h.run.settings.Load().TransactionSampleMs, 0))
}

// Partitions implements offsetlog.Mirror.
func (h *txnHistory) Partitions() []types.TopicPartition {
	image := h.run.m.o.Node.Image()
	var list []types.TopicPartition
	for _, tp := range h.run.m.unpromotedOf(h.run.name, nil) {
		if _, rec := partitionByName(image, tp); !isOtherLog(rec) {
			list = append(list, tp)
		}
	}
	return list
}

// MayHaveTransactions implements offsetlog.Mirror for the replicas on this node.
func (h *txnHistory) MayHaveTransactions() bool {
	h.run.mu.Lock()
	defer h.run.mu.Unlock()
	for _, c := range h.run.copiers {
		if v, open := c.part.View(); open && v.LastStable < v.HighWatermark {
			return true
		}
	}
	return false
}

// Ends implements offsetlog.Mirror.
func (h *txnHistory) Ends(ctx context.Context) map[types.TopicPartition]types.Offset {
	known := h.run.groups.askEnds(ctx)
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
func (h *txnHistory) Throttle(ctx context.Context, bytes int64, wait bool) {
	if h.run.throttle.take(bytes); wait {
		h.run.throttle.wait(ctx)
	}
}

// partitionByName returns a nil record for a partition that does not exist here.
func partitionByName(image *meta.Image, tp types.TopicPartition) (meta.PartitionID, *meta.PartitionRecord) {
	t, ok := image.TopicByName(tp.Topic)
	if !ok {
		return meta.PartitionID{}, nil
	}
	rec, _ := image.Partition(t.ID, tp.Partition)
	return meta.PartitionID{Topic: t.ID, Number: tp.Partition}, rec
}
