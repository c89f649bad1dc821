package adopter

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path/filepath"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/txn/txnlog"
	"tidemark/internal/protocol/source"
)

// SyncProducers names the follower in a mirror's health.
const SyncProducers = "producers"

const (
	// saveEvery spaces checkpoints, and saveStartsEvery those that record a new instance.
	saveEvery       = 10 * time.Second
	saveStartsEvery = time.Second
	// saveSpacing keeps slow saves to a fraction of the time, so that reading continues.
	saveSpacing = 4
	// finishTimeout bounds the last read of a source that may be gone.
	finishTimeout = 3 * time.Second
	idlePoll      = 250 * time.Millisecond
	lastReadPoll  = 10 * time.Millisecond
	failureRetry  = time.Second
	deniedRetry   = 10 * time.Second
	// staleAfter is how long a readable source may fail to be read before that is reported.
	staleAfter = 30 * time.Second
	// absentSlowdown lengthens the interval while the source has no state topic.
	absentSlowdown = 4
	// bulkBytes is the response size from which the reader waits for the mirror's throttle.
	bulkBytes = 256 << 10
)

var (
	errOff     = errors.New("mirror.transaction.sample.ms turns reading the source's " + transactions.StateTopic + " off")
	errLoading = errors.New("this node has not finished reading the source's " + transactions.StateTopic)
	errHidden  = errors.New("the source has transactions but does not show " + transactions.StateTopic)
)

// Follower keeps one mirror's view of the source's transactional ids on this node.
type Follower struct {
	link   *host.Link
	copies Copies
	// isSilent reports a broker of the source that does not respond.
	isSilent func(address string) bool
	loaded   chan struct{} // closed once the checkpoint has been tried
	due      chan struct{} // asks for a poll before the interval is over

	mu sync.Mutex
	// guards the following, which only the loop changes
	generation *generation
	reading    bool // the source will be read once more after a switchover
	// polledAt is when the last poll began that reached the end of the source's transactional ids.
	polledAt types.Millis
	// triedAt is when the last poll began after which no responding leader had more to read.
	triedAt types.Millis
	// isUnused is set if the last complete poll found no state topic, and no transaction had been copied.
	isUnused bool
}

// Copies is what this node's mirrored logs show of the source's transactions.
type Copies interface {
	CopiedTransaction() bool
	HasOpenTransactions() bool
}

// generation is the reader of one mirror generation. Its other fields belong to the loop.
type generation struct {
	startID    string
	reader     *txnlog.Reader
	client     host.Source
	checkpoint txnlog.Checkpoint

	savedAt, readAt time.Time
	saveTook        time.Duration
	readErr         error
	checkpointErr   error
	// transactional is set once a mirrored transaction was seen while the source showed no state topic.
	transactional bool
}

// NewFollower returns a follower that reads nothing until it is started.
func NewFollower(link *host.Link, copies Copies, isSilent func(address string) bool) *Follower {
	return &Follower{link: link, copies: copies, isSilent: isSilent, loaded: make(chan struct{}), due: make(chan struct{}, 1)}
}

// Start follows the source until the link closes, if the node has a directory for checkpoints.
func (f *Follower) Start() {
	if !f.isSupported() {
		close(f.loaded)
		return
	}
	f.link.Spawn(f.loop)
}

func (f *Follower) isSupported() bool { return f.link.TransactionsDir != "" && f.link.Client != nil }

// report returns what this node has read about a transactional id.
func (f *Follower) report(ctx context.Context, id string, r *adoption.Report) error {
	if _, err := clock.Wait(ctx, clock.Forever, f.loaded); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if g := f.generation; g != nil && g.startID == r.Generation {
		r.Instance, r.Final = g.reader.Instance(id)
		r.Reading, r.HasEvicted = f.reading, g.reader.Counts().Evicted > 0
	} else { // the loop is about to open the generation
		r.Reading = f.willRead()
	}
	return nil
}

// TxnTopics returns what this node has read about the topics of the source's transactions.
func (f *Follower) TxnTopics() txnhistory.TxnTopics {
	if _, err := clock.Wait(f.link.Ctx, clock.Forever, f.loaded); err != nil { // a failover may follow the start at once
		return txnhistory.TxnTopics{}
	}
	startID := f.link.Record().StartID
	f.mu.Lock()
	defer f.mu.Unlock()
	if g := f.generation; g != nil && g.startID == startID {
		return g.reader.TxnTopics()
	}
	return txnhistory.TxnTopics{}
}

// IsUnused reports whether the source had never had a transaction when this node last read it.
func (f *Follower) IsUnused() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.isUnused
}

// Readings dates what this node knows about the source's transactional ids. It has none if the source has no such ids,
// or once the check reports that they cannot be read.
func (f *Follower) Readings() []verdict.Reading {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.polledAt == 0 || !f.reading || mirrorconfig.Duration(f.link.Node.Now()-f.polledAt) > staleAfter {
		return nil
	}
	return []verdict.Reading{{Area: verdict.Producers, What: "the source's transactional ids", At: f.polledAt}}
}

func (f *Follower) willRead() bool {
	return f.isSupported() && f.disabled() == nil && f.link.Record().SourceClusterID != ""
}

func (f *Follower) file() string {
	return filepath.Join(f.link.TransactionsDir, url.PathEscape(f.link.Name)+".producers")
}

func (f *Follower) loop() {
	f.open()
	f.set(f.generation, f.reading && !f.isStopped()) // a restart does not contact a former source
	close(f.loaded)
	for wait := time.Duration(0); f.sleep(wait); {
		f.open()
		wait = f.step()
		f.note()
	}
	f.close()
	if _, exists := f.link.Node.Image().Mirror(f.link.Name); !exists {
		if err := f.link.FS.Remove(f.file()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			f.link.Logger.Warn("cannot remove a deleted mirror's list of producers", "mirror", f.link.Name, "err", err)
		}
	}
}

func (f *Follower) isStopped() bool { return f.link.Record().Want == meta.WantStopped }

// sleep ends early if a failover asks for a poll, or if the last read is due, because producers wait for it.
// It is false once the link closes.
func (f *Follower) sleep(d time.Duration) bool {
	for ; d > idlePoll && !(f.reading && f.isStopped()); d -= idlePoll {
		isAsked, err := clock.Wait(f.link.Ctx, idlePoll, f.due)
		if isAsked || err != nil {
			return err == nil
		}
	}
	_, err := clock.Wait(f.link.Ctx, min(d, idlePoll), f.due)
	return err == nil
}

// disabled returns why the source is not read, or nil.
func (f *Follower) disabled() error {
	if f.link.Settings().TransactionSampleMs <= 0 {
		return errOff
	}
	return nil
}

// open gives the mirror's present generation a reader.
func (f *Follower) open() {
	rec, name := f.link.Record(), ""
	if f.disabled() == nil && rec.SourceClusterID != "" {
		name = rec.SourceClusterID + "/" + rec.StartID
	}
	if g := f.generation; g != nil && g.checkpoint.Generation == name {
		return
	}
	if f.close(); name == "" {
		return
	}
	g := &generation{
		startID: rec.StartID, client: f.link.Dial(f.link.Client.Config(), rec.SourceClusterID), readErr: errLoading,
		checkpoint: txnlog.Checkpoint{FS: f.link.FS, File: f.file(), Generation: name},
	}
	g.reader = txnlog.NewReader(g.client, func(ctx context.Context, bytes int64) {
		if f.link.Throttle.Take(bytes); bytes >= bulkBytes {
			f.link.Throttle.Wait(ctx)
		}
	}, f.link.Node.Now)
	if g.checkpointErr = g.reader.Load(g.checkpoint); g.checkpointErr != nil {
		f.link.Logger.Warn("cannot load the source's transactional ids", "mirror", f.link.Name, "err", g.checkpointErr)
	}
	f.set(g, true)
}

func (f *Follower) close() {
	if g := f.generation; g != nil {
		g.reader.Close(f.link.Ctx)
		f.save(g, true)
		g.client.Close()
		f.set(nil, false)
	}
}

func (f *Follower) set(g *generation, reading bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.generation, f.reading = g, reading
}

// step reads what is due, and returns the time until the next step.
func (f *Follower) step() time.Duration {
	g := f.generation
	if g == nil {
		return idlePoll
	}
	defer f.save(g, false)
	switch stopped := f.isStopped(); {
	case stopped && f.reading:
		f.finish(g)
		return idlePoll
	case stopped:
		return idlePoll
	case !f.link.IsRunning() || f.link.SourceLoss() != nil:
		return idlePoll
	}
	return f.read(g)
}

// read polls the source, and returns the time until the next poll.
func (f *Follower) read(g *generation) time.Duration {
	ctx := source.Skipping(f.link.Ctx, f.isSilent)
	// Before the poll, because a source creates the topic ahead of its first transaction.
	g.transactional = g.transactional || !g.reader.HasTopic() && f.copies.HasOpenTransactions()
	began := f.link.Node.Now()
	atEnd, err := g.reader.Poll(ctx)
	if !g.reader.HasMore() && !g.reader.IsPending() {
		f.mu.Lock()
		f.triedAt = began
		f.mu.Unlock()
	}
	if err != nil {
		g.readErr = err
		if errors.Is(err, txnlog.ErrDenied) {
			f.set(g, false)
			return deniedRetry
		}
		if g.reader.HasMore() {
			return time.Millisecond
		}
		if errors.Is(err, txnlog.ErrSilent) {
			return min(mirrorconfig.Duration(f.link.Settings().TransactionSampleMs), failureRetry)
		}
		return failureRetry
	}
	if f.set(g, true); !atEnd {
		g.readErr = errLoading
		return time.Millisecond
	}
	g.readAt, g.readErr = clock.Now(ctx), nil
	if g.reader.HasTopic() || f.copies.CopiedTransaction() {
		f.mu.Lock()
		f.polledAt = began
		f.mu.Unlock()
	}
	isUnused := !g.reader.HasTopic() && !g.transactional
	f.mu.Lock()
	f.isUnused = isUnused
	f.mu.Unlock()
	interval := mirrorconfig.Duration(f.link.Settings().TransactionSampleMs)
	if g.reader.HasTopic() {
		g.reader.MarkRead(began, f.link.Node.Now())
	} else {
		if interval *= absentSlowdown; g.transactional {
			g.readErr = errHidden
		}
	}
	return min(interval, staleAfter/2)
}

// finish reads a source that has been switched over once more. A failover has had its last read before the promotion.
func (f *Follower) finish(g *generation) {
	if p := (adoption.Promotion{Mirror: f.link.Record()}); p.Lossless() {
		ctx, cancel := clock.WithTimeout(f.link.Ctx, finishTimeout)
		defer cancel()
		if err := g.reader.Finish(ctx); err != nil {
			f.link.Logger.Warn("cannot read the source's last transaction states; some retried commits may be rejected", "mirror", f.link.Name, "err", err)
		}
	}
	g.reader.Close(f.link.Ctx)
	f.save(g, true)
	f.set(g, false)
}

// save writes the checkpoint if it has changed, and either now is set or a save is due.
func (f *Follower) save(g *generation, now bool) {
	ctx := f.link.Ctx
	changed, started := g.reader.Unsaved()
	interval := saveEvery
	if started {
		interval = saveStartsEvery
	}
	due := now || clock.Since(ctx, g.savedAt) >= max(interval, saveSpacing*g.saveTook)
	if changed && due {
		g.savedAt = clock.Now(ctx)
		g.checkpointErr = g.reader.Save(g.checkpoint)
		g.saveTook = clock.Since(ctx, g.savedAt)
	}
}

// note tells the readiness check whether older instances would stay fenced.
func (f *Follower) note() {
	if f.isStopped() {
		f.link.Health.Forget(SyncProducers)
		return
	}
	n := verdict.Note{Area: verdict.Producers, Level: verdict.Warn}
	g, why := f.generation, f.disabled()
	switch {
	case why != nil:
	case g == nil:
		why = errLoading
	case errors.Is(g.readErr, txnlog.ErrDenied), errors.Is(g.readErr, errHidden), g.readAt.IsZero(), clock.Since(f.link.Ctx, g.readAt) > staleAfter:
		why = g.readErr
	}
	switch {
	case why != nil:
		n.Detail, n.Fix = "an older instance of a transactional id may not stay fenced after a failover, and no retried commit can succeed: "+why.Error(), f.fixFor(why)
		if errors.Is(why, txnlog.ErrDenied) {
			n.ID = "transactions-unreadable"
			if f.copies.CopiedTransaction() || f.copies.HasOpenTransactions() {
				n.Level = verdict.Fail
			}
		}
	default:
		n = g.coverage()
		f.link.Health.OK(SyncProducers)
	}
	f.link.Health.Note(SyncProducers, []verdict.Note{n})
}

func (g *generation) coverage() verdict.Note {
	n := verdict.Note{Area: verdict.Producers, Level: verdict.Warn}
	switch counts := g.reader.Counts(); {
	case g.checkpointErr != nil:
		n.Detail, n.Fix = fmt.Sprintf("the checkpoint of the source's transactional ids is unusable: %v", g.checkpointErr), "check the node's first log directory"
	case counts.Skipped > 0:
		n.Detail = fmt.Sprintf("%d records of the source's %s were unreadable or beyond the limit of ids; "+
			"older instances of those ids may not stay fenced", counts.Skipped, transactions.StateTopic)
	default:
		n.Level, n.Detail = verdict.Pass,
			fmt.Sprintf("running producers can continue after a failover; %d transactional ids are known", counts.IDs)
		if counts.Evicted > 0 {
			n.Detail += fmt.Sprintf(", and the %d oldest finished ones were evicted at the limit, so their producers must restart",
				counts.Evicted)
		}
	}
	return n
}

func (f *Follower) fixFor(why error) string {
	switch {
	case errors.Is(why, txnlog.ErrDenied):
		return f.link.Client.Config().GrantCommand("Read", source.TopicResource(transactions.StateTopic))
	case errors.Is(why, errOff):
		return "tidemark mirror alter " + f.link.Name + " --config mirror.transaction.sample.ms=250"
	}
	return ""
}
