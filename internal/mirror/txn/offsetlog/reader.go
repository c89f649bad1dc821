// Package offsetlog follows a source cluster's __consumer_offsets topic and samples its high
// watermarks, so that a consistent failover can include consumer offsets. Every standby node
// runs one Reader per mirror. What the observations mean is decided in core/standby/txnhistory.
package offsetlog

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/vfs"
)

// Mirror is what a Reader needs from its mirror.
type Mirror interface {
	// Now is the node's wall clock.
	Now() types.Millis
	// Interval is the time between samples; 0 suspends the reader.
	Interval() time.Duration
	// Partitions lists the partitions that are being copied.
	Partitions() []types.TopicPartition
	// SourceIntact confirms that the source has not lost its state.
	SourceIntact(ctx context.Context) bool
	// HasOffsets reports whether polling has found committed offsets at the source.
	HasOffsets() bool
	// MayHaveTransactions is false if no mirrored partition has shown a transaction.
	MayHaveTransactions() bool
	// Ends returns the standby's log ends, NoOffset where a leader did not respond.
	Ends(ctx context.Context) map[types.TopicPartition]types.Offset
	// Throttle charges fetched bytes to the mirror's limit and, if asked, waits until they are paid for.
	Throttle(ctx context.Context, bytes int64, wait bool)
}

// Options configure a Reader.
type Options struct {
	Mirror Mirror
	// Client is used by the reader alone, so that samples never queue behind other requests.
	Client *source.Client
	// FS and File locate the checkpoint, which is only used if it has the same Generation. Without FS there is none.
	FS         vfs.FS
	File       string
	Generation string
	// TxnTopics may be nil, and every partition then holds the point back.
	TxnTopics func() txnhistory.TxnTopics
	// Commits may be nil, and a stale partition then holds all transactions back.
	Commits mirror.CommitLookup
	// IsSilent, which may be nil, reports a broker that is not worth waiting for.
	IsSilent func(address string) bool
}

// The reasons why offsets are not covered, other than a failed request.
var (
	ErrDenied  = errors.New("the mirror's user may not read " + txnhistory.OffsetsTopic)
	ErrHidden  = errors.New("the source has committed offsets but hides " + txnhistory.OffsetsTopic)
	ErrLoading = errors.New("this node has not finished reading the source's " + txnhistory.OffsetsTopic)
)

// maintainEvery is the time between trimming and checkpointing the history.
const maintainEvery = 10 * time.Second

// earlyCheckpointPause spaces the checkpoints that new transactional groups cause.
const earlyCheckpointPause = time.Second

const catchUpPoll = 5 * time.Millisecond

// loadingStall is how long loading may make no progress and still be waited for.
const loadingStall types.Millis = 30_000

// Reader owns one mirror's transaction history on one node. It is safe for concurrent use.
type Reader struct {
	o       Options
	sampled chan struct{} // wakes the fetch loop
	changed chan struct{} // asks for an early checkpoint
	due     chan struct{} // asks for an early sample

	mu sync.Mutex
	// guards the following
	history       txnhistory.History
	topic         source.Topic // the offsets topic; no partitions while it does not exist
	sourceEnds    map[types.TopicPartition]types.Offset
	transactional bool // once set, the mirrored partitions are sampled too
	deniedAt      time.Time
	hidden        bool
	// former are the transactional offsets of logs that were discarded.
	former        map[txnhistory.Key]bool
	fetchErr      error
	checkpointErr error
	outOfReach    bool
	// tried is set once a sample has been attempted. advancedAt is when loading last made progress.
	tried      bool
	advancedAt types.Millis
	// sampledAt is when the last finished sample began. fetchedFor is the sampledAt up to which the fetches have got.
	sampledAt, fetchedFor types.Millis
}

// Open returns a reader with the history of its checkpoint, if there is a valid one.
func Open(o Options) *Reader {
	r := &Reader{o: o, sampled: make(chan struct{}, 1), changed: make(chan struct{}, 1), due: make(chan struct{}, 1)}
	if o.FS != nil {
		r.history, r.checkpointErr = readCheckpoint(o.FS, o.File, o.Generation)
	}
	r.transactional = len(r.history.Samples.Columns) > len(r.history.Logs)
	return r
}

// Start follows the source. stop waits for a last checkpoint and closes the client.
func (r *Reader) Start(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(source.Skipping(ctx, r.o.IsSilent))
	var work sync.WaitGroup
	clock.Go(ctx, &work, func() { r.run(ctx) })
	return func() {
		cancel()
		r.o.Client.Close()
		clock.Join(ctx, &work)
	}
}

func (r *Reader) run(ctx context.Context) {
	var work sync.WaitGroup
	clock.Go(ctx, &work, func() { (&sampler{Reader: r}).loop(ctx) })
	clock.Go(ctx, &work, func() { r.fetchLoop(ctx) })
	saved := types.Millis(-1)
	for ctx.Err() == nil {
		early, err := clock.Wait(ctx, maintainEvery, r.changed)
		if err != nil {
			break
		}
		if early {
			saved = -1
		}
		if r.o.Mirror.Interval() > 0 {
			r.trim(ctx)
		}
		saved = r.checkpoint(saved)
		if early {
			_ = clock.Sleep(ctx, earlyCheckpointPause) // the loop checks the context
		}
	}
	clock.Join(ctx, &work)
	r.checkpoint(-1)
}

func (r *Reader) trim(ctx context.Context) {
	r.mu.Lock()
	transactional := r.transactional
	r.mu.Unlock()
	var ends map[types.TopicPartition]types.Offset
	if transactional {
		ends = r.o.Mirror.Ends(ctx)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.Trim(ends)
	r.outOfReach = !r.history.Reaches()
}

// State is a reader's condition.
type State struct {
	// Uncovered is why consumer offsets would not be part of a consistent failover, or nil.
	Uncovered error
	// Loading reports that Uncovered is expected to end soon.
	Loading bool
	// ReadUntil is when the offsets topic last had nothing unread, -1 if never.
	ReadUntil types.Millis
	// OutOfReach reports that the mirror lags further than the history goes back.
	OutOfReach bool
	// CheckpointErr is the last failure to read or write the checkpoint.
	CheckpointErr error
}

// State returns the reader's present condition.
func (r *Reader) State() State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.state()
}

func (r *Reader) state() State {
	s := State{ReadUntil: r.history.ReadUntil(), OutOfReach: r.outOfReach, CheckpointErr: r.checkpointErr}
	switch {
	case r.history.Covered():
	case !r.deniedAt.IsZero():
		s.Uncovered = ErrDenied
	case r.hidden:
		s.Uncovered = ErrHidden
	case r.fetchErr != nil:
		s.Uncovered = r.fetchErr
	default:
		s.Uncovered = ErrLoading
		s.Loading = !r.tried || r.o.Mirror.Now()-r.advancedAt < loadingStall
	}
	return s
}

// Transactional reports whether transactions have been seen. It returns true rather than wait.
func (r *Reader) Transactional() bool {
	if !r.mu.TryLock() {
		return true
	}
	defer r.mu.Unlock()
	return r.transactional
}

// CaughtUp returns the time up to which every partition is mirrored. It is tracked once transactions have been seen.
func (r *Reader) CaughtUp() (at types.Millis, tracked bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history.CaughtUp, r.transactional
}

// Keys lists the offsets that are known to be committed in transactions. Some may be listed twice.
func (r *Reader) Keys() []txnhistory.Key {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.AppendSeq(r.history.Keys(), maps.Keys(r.former))
}

// Point finds the consistent failover point of the partitions, and the state it was found in.
func (r *Reader) Point(parts []mirror.TxnFacts, evidence mirror.Evidence) (txnhistory.Point, State, *mirror.Refusal) {
	written := r.txnTopics()
	r.mu.Lock()
	defer r.mu.Unlock()
	evidence.Commits = r.o.Commits
	p, refusal := r.history.Point(parts, written, evidence)
	return p, r.state(), refusal
}

// HasOpenOffsets reports whether a producer has committed offsets in a transaction that has no marker there.
func (r *Reader) HasOpenOffsets(producer types.ProducerID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.history.Logs, func(l *txnhistory.Log) bool {
		_, isOpen := l.Open[producer]
		return isOpen
	})
}

// Refine calls txnhistory.History.Refine.
func (r *Reader) Refine(f *mirror.TxnFacts) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.Refine(f)
}

// Reach returns txnhistory.History.Reach.
func (r *Reader) Reach(ends map[types.TopicPartition]types.Offset) txnhistory.Reach {
	written := r.txnTopics()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history.Reach(ends, written)
}

// SettledAt returns a time before which every commit lies within the consistent point, -1 if none is known. The partitions
// were seen complete at fetched, except that only samples can date the undated ends. transactional is false if the reader
// has seen no transaction.
func (r *Reader) SettledAt(fetched types.Millis, undated map[types.TopicPartition]types.Offset) (at types.Millis, transactional bool) {
	written := r.txnTopics()
	r.mu.Lock()
	defer r.mu.Unlock()
	horizon := min(fetched, r.history.Reach(undated, written).Transactions)
	return r.history.Samples.SettledAt(horizon), r.transactional || r.history.Transactional()
}

// SampleNow asks for a sample before the interval is over.
func (r *Reader) SampleNow() {
	clock.Signal(r.due)
}

// CatchUp takes a new sample, and reads the offsets topic up to it at the leaders that respond.
func (r *Reader) CatchUp(ctx context.Context) error {
	asked := r.o.Mirror.Now()
	for {
		r.mu.Lock()
		isSampled, isFetched := r.sampledAt > asked, r.fetchedFor > asked
		r.mu.Unlock()
		if isFetched {
			return nil
		}
		if err := clock.Sleep(ctx, catchUpPoll); err != nil {
			return err
		}
		if !isSampled {
			r.SampleNow()
		}
	}
}

// AreOutside returns txnhistory.History.AreOutside.
func (r *Reader) AreOutside(ends map[types.TopicPartition]types.Offset) bool {
	written := r.txnTopics()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history.AreOutside(ends, written)
}

func (r *Reader) txnTopics() txnhistory.TxnTopics {
	if r.o.TxnTopics == nil {
		return txnhistory.TxnTopics{}
	}
	return r.o.TxnTopics()
}

// EndsAt returns txnhistory.Samples.EndAt for each partition.
func (r *Reader) EndsAt(partitions []types.TopicPartition, at types.Millis) []types.Offset {
	r.mu.Lock()
	defer r.mu.Unlock()
	ends := make([]types.Offset, len(partitions))
	for i, tp := range partitions {
		ends[i] = r.history.Samples.EndAt(tp, at)
	}
	return ends
}

// AbsentAt is txnhistory.Samples.AbsentAt.
func (r *Reader) AbsentAt(tp types.TopicPartition, end types.Offset) types.Millis {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history.Samples.AbsentAt(tp, end)
}

// Inputs is txnhistory.History.Inputs.
func (r *Reader) Inputs(visit func(types.ProducerID, types.TopicPartition)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.history.Inputs(visit)
}

// LogStart is txnhistory.History.LogStart. Shards call it, so it returns false rather than wait.
func (r *Reader) LogStart(tp types.TopicPartition, start types.Offset) (limit types.Offset, known bool) {
	if !r.mu.TryLock() {
		return 0, false
	}
	defer r.mu.Unlock()
	return r.history.LogStart(r.o.Mirror.Now(), tp, start), true
}

// StartsAtFailover is txnhistory.History.StartsAtFailover.
func (r *Reader) StartsAtFailover(resumesAt func(txnhistory.Key) types.Offset) map[types.TopicPartition]types.Offset {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.history.StartsAtFailover(resumesAt)
}

// deny discards the logs, which would otherwise hold the failover point back forever.
// The caller holds mu.
func (r *Reader) deny(now time.Time) {
	r.keepKeys(r.history.Logs...)
	r.deniedAt, r.history.Logs, r.topic = now, nil, source.Topic{}
}

// keepKeys remembers the transactional offsets of logs that are about to be discarded. The caller holds mu.
func (r *Reader) keepKeys(logs ...*txnhistory.Log) {
	if r.former == nil {
		r.former = map[txnhistory.Key]bool{}
	}
	for _, l := range logs {
		for key := range l.LastTxn {
			r.former[key] = true
		}
	}
}

// checkpointSoon saves a change that a crash must not undo while the source is down.
func (r *Reader) checkpointSoon() {
	clock.Signal(r.changed)
}
