package failover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/copier"
	"tidemark/internal/mirror/follow/groupsync"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/exactlyonce"
	"tidemark/internal/mirror/txn/opentxns"
)

// Promoter promotes the partitions of one mirror that this node leads.
type Promoter struct {
	link       *host.Link
	copiers    *copier.Set
	promotions *copier.Promotions
	groups     *groupsync.Syncer
	history    *exactlyonce.History
	openTxns   *opentxns.Service
	demand     *Demand

	// told holds the epochs of the promotions that have an event. The promotion lock guards it.
	told map[types.TopicPartition]types.LeaderEpoch
	// unevicted has the partitions whose readers must join again if their promotion truncates. The same lock guards it.
	unevicted map[types.TopicPartition]bool
	// settled is the last metadata revision at which afterPromotion succeeded for the whole mirror.
	settled atomic.Int64
	// usable is the last mirror generation for which this node got ready for applications.
	usable atomic.Pointer[string]
}

// NewPromoter returns a promoter that halts copiers, adjusts the offsets of groups,
// and takes consistent points from history.
func (svc *Service) NewPromoter(link *host.Link, copiers *copier.Set, promotions *copier.Promotions, groups *groupsync.Syncer, history *exactlyonce.History) *Promoter {
	return &Promoter{
		link: link, copiers: copiers, promotions: promotions, groups: groups, history: history, openTxns: svc.openTxns,
		demand: &svc.Demand, told: map[types.TopicPartition]types.LeaderEpoch{}, unevicted: map[types.TopicPartition]bool{},
	}
}

// FinishFailover promotes what a failover before the last stop left.
func (pr *Promoter) FinishFailover(ctx context.Context) {
	// What can't be promoted is shown again, and so asked for again: once the run ends, nothing is tried any more.
	for n := 1; ctx.Err() == nil; n++ {
		rec := pr.link.Record()
		if rec.Want != meta.WantStopped {
			return // started anew meanwhile: what was left follows that start
		}
		faults, err := pr.promote(ctx, nil, rec.StartID, "")
		if err == nil && len(faults) == 0 {
			pr.link.Health.OK(host.SyncFailover)
			return
		}
		if why := unfinished(faults, err); pr.link.Health.Failed(host.SyncFailover, why) || pr.link.Health.IsToldAgain(host.SyncFailover) {
			pr.link.Logger.Error("cannot complete a failover yet; retrying", "mirror", pr.link.Name, "partitions", len(faults), "err", why)
		}
		if !host.Sleep(ctx, max(time.Second, pr.link.Backoff(n))) {
			return
		}
	}
}

// unfinishedShown bounds how many partitions are named that a failover has left.
const unfinishedShown = 3

// unfinished is why a failover isn't at its end: the fault of all of it, and the first
// partitions with their reasons.
func unfinished(faults map[types.TopicPartition]string, err error) error {
	var words []string
	if err != nil {
		words = append(words, err.Error())
	}
	left := host.InOrder(faults, host.Itself)
	for _, tp := range left[:min(len(left), unfinishedShown)] {
		words = append(words, fmt.Sprintf("%s: %s", tp, faults[tp]))
	}
	if more := len(left) - unfinishedShown; more > 0 {
		words = append(words, fmt.Sprintf("and %d more partitions", more))
	}
	return errors.New(strings.Join(words, "; "))
}

// A node can be asked to promote before its metadata shows the switchover.
const (
	switchoverPoll  = 10 * time.Millisecond
	switchoverPolls = 500
)

// awaitSwitchover waits briefly until the mirror's record is stopped. Only then does the node read the source's last
// transaction states, without which it would abort the transactions of the newest two-phase producers.
func (pr *Promoter) awaitSwitchover(ctx context.Context) {
	for range switchoverPolls {
		if pr.link.Record().Want == meta.WantStopped || !pr.copiers.HasOpenTransactions() || !host.Sleep(ctx, switchoverPoll) {
			return
		}
	}
}

// promotionTries is how often a partition's promotion is made anew after another write of its record.
const promotionTries = 20

// promote promotes the mirror's partitions that this node leads, and returns the reason for each
// that is not finished afterwards. It promotes nothing if start is an earlier generation (R23).
func (pr *Promoter) promote(ctx context.Context, topics []string, start, topicStart string) (map[types.TopicPartition]string, error) {
	settledBefore := pr.settled.Load()
	unlock, err := pr.copiers.LockPromotion(ctx)
	if err != nil {
		return nil, err
	}
	defer unlock()
	began, todo := pr.link.Node.Now(), pr.unpromoted(topics)
	for i := range todo {
		todo[i].start, todo[i].topicStart = start, topicStart
	}
	if err := pr.followCut(ctx, todo); err != nil {
		return nil, err
	}
	faults := map[types.TopicPartition]string{}
	if at := pr.settled.Load(); len(todo) == 0 && at != settledBefore && at == int64(pr.link.Node.Image().Revision()) {
		return faults, nil // the call that held the lock has just done the same
	}
	whole := len(topics) == 0
	var lowered map[types.TopicPartition]types.Offset
	if whole && len(todo) > int(pr.link.Settings().PromotionBatch) {
		lowered, err = pr.promoteInBatches(ctx, todo, began, faults)
	} else {
		err = pr.promoteAll(ctx, todo, faults)
	}
	if err != nil {
		return faults, err
	}
	pr.afterPromotion(ctx, topics, began, lowered, faults)
	if whole && len(faults) == 0 {
		pr.usable.Store(&start)
	}
	return faults, nil
}

// promoteAll promotes partitions together, and retries those whose metadata has changed meanwhile.
func (pr *Promoter) promoteAll(ctx context.Context, todo []promoting, faults map[types.TopicPartition]string) error {
	starts := pr.history.DeferredStarts(pr.link.PresentCut(pr.link.Name), pr.savedStarts(todo))
	for i := range todo {
		todo[i].deferredStart = starts[todo[i].tp]
	}
	for try := 1; len(todo) > 0; try++ {
		var err error
		if todo, err = pr.promoteOnce(ctx, todo, faults); err != nil {
			return err
		}
		if try == promotionTries || (len(todo) > 0 && !host.Sleep(ctx, promotionPause)) {
			for _, p := range todo {
				if faults[p.tp] == "" {
					faults[p.tp] = "its metadata kept changing concurrently; try again"
				}
			}
			break
		}
	}
	return nil
}

// promotionPause is the wait before partitions that could not be promoted are tried again.
const promotionPause = 50 * time.Millisecond

// promoting is one partition on its way to be promoted.
type promoting struct {
	id   meta.PartitionID
	tp   types.TopicPartition
	part host.Partition
	// start is the mirror's that is ended; empty for whichever it is.
	start string
	// topicStart is what an order for single topics quotes, empty if none does.
	topicStart string
	// frozenAt is when copying stopped, if that was before the partition's batch, and 0 otherwise.
	frozenAt types.Millis
	// deferredStart is a log start of the source that a consistent failover applies, or 0.
	deferredStart types.Offset
	// held is set if the present attempt has stopped the partition's readers.
	held bool
}

func (pr *Promoter) unpromoted(topics []string) []promoting {
	image := pr.link.Node.Image()
	var list []promoting
	for p := range image.Partitions() {
		if p.Record == nil || !p.Record.IsMirror() || p.Record.Mirror.Name != pr.link.Name || p.Record.Leader != pr.link.Node.NodeID() {
			continue
		}
		t, ok := image.Topic(p.ID.Topic)
		if !ok || (len(topics) > 0 && !slices.Contains(topics, t.Record.Name)) {
			continue
		}
		if part, held := pr.link.Node.Partition(p.ID.Topic, p.ID.Number); held {
			list = append(list, promoting{id: p.ID, tp: part.Name(), part: part})
		}
	}
	return list
}

// preparedAtOnce bounds the goroutines that prepare promotions.
const preparedAtOnce = 512

// promoteOnce makes and commits the promotions of all partitions, and gives those to be tried again.
func (pr *Promoter) promoteOnce(ctx context.Context, todo []promoting, faults map[types.TopicPartition]string) ([]promoting, error) {
	chooser, err := pr.openTxns.Chooser(ctx, pr.link.Record(), pr.copiers.HasOpenTransactions())
	if err != nil {
		return nil, err
	}
	changes := make([]*host.Awaited, len(todo))
	errs := make([]error, len(todo))
	var work sync.WaitGroup
	for first := range min(len(todo), preparedAtOnce) {
		for i := first; i < len(todo); i += preparedAtOnce {
			pr.promotions.Begin(todo[i].id)
		}
		clock.Go(ctx, &work, func() {
			for i := first; i < len(todo); i += preparedAtOnce {
				changes[i], errs[i] = pr.preparePromotion(ctx, &todo[i], chooser)
			}
		})
	}
	clock.Join(ctx, &work)
	for i, c := range changes {
		pr.settleAfter(todo[i], c)
	}
	var again []promoting
	var list []*host.Awaited
	var of []promoting
	for i, p := range todo {
		var refusal *core.Refusal
		delete(faults, p.tp)
		switch {
		case errors.As(errs[i], &refusal) && refusal.Reason == core.FirstCutOwed:
			faults[p.tp] = errs[i].Error()
			again = append(again, p)
			pr.copiers.Restart(p.id) // the cut is the machine's to make; it needs no source
		case errs[i] != nil:
			faults[p.tp] = errs[i].Error()
			pr.copiers.Restart(p.id)
		case changes[i] != nil:
			list, of = append(list, changes[i]), append(of, p)
		}
	}
	put, names := make([]*host.Change, len(list)), make([]types.TopicPartition, len(list))
	for i, c := range list {
		put[i], names[i] = &c.Change, of[i].tp
	}
	pr.openTxns.ReportEndings(pr.link.Name, chooser, names) // first, because the commit's response can be lost
	pr.link.Submit(put...)
	for i, c := range list {
		applied, err := pr.link.Await(ctx, c)
		switch {
		case err != nil:
			return nil, err
		case applied:
			if reason, _ := core.ReasonOf(c.Record.Mirror.Reason); reason != core.StaleRequest { // a start that was taken back is no promotion
				pr.link.Metrics.Mirror.Promotions.WithLabelValues(pr.link.Name).Inc()
			}
			pr.copiers.Drop(of[i].id)
		default:
			again = append(again, of[i])
		}
	}
	return again, nil
}

// preparePromotion stops the partition's copying and computes its promotion on
// the shard: a step that runs there later finds the copier halted and appends
// nothing more (I-141). Both results are nil if the partition is promoted already.
func (pr *Promoter) preparePromotion(ctx context.Context, p *promoting, chooser *opentxns.Chooser) (*host.Awaited, error) {
	p.held = false
	c := pr.copiers.Halt(p.id)
	if c == nil {
		c = pr.copiers.Unstarted(p.id, p.part)
	}
	var out *host.Awaited
	err := p.part.Do(context.WithoutCancel(ctx), func(o host.Owned) error { // the caller must learn of a hold
		rec, rev := o.Record()
		if rec != nil && rec.Mirror != nil && rec.Mirror.Name != pr.link.Name {
			return nil // another mirror has taken it since: that one's start isn't ended (I-261)
		}
		if rec != nil && !rec.Writable {
			if err := core.OfEarlierStart(rec.Mirror, p.topicStart); err != nil {
				return err
			}
		}
		if rec != nil && rec.IsMirror() && rec.Mirror.State == meta.MirrorStarting && o.Leading() {
			// A crash left the start before its adoption. Nobody ends it for a mirror that
			// doesn't run, and there is nothing to promote: clients write again (R25).
			next, err := core.GoBack(rec, core.Refusal{Reason: core.StaleRequest, Detail: "the mirror was failed over before this failback took effect"})
			if err == nil {
				out = host.NewAwaited(p.id, rev, next)
			}
			return err
		}
		req := core.PromoteRequest{
			TimelineID: pr.link.IDs.Fresh(), Step: pr.link.Settings().PromotionStep, Now: cmp.Or(p.frozenAt, pr.link.Node.Now()),
		}
		if rec != nil {
			req.Saved = pr.link.Node.Image().NewerSourceOffsets(p.id, rec.Mirror)
		}
		if err := pr.atCut(&req, rec, p.id); err != nil {
			return err
		}
		if err := applyDeferredStart(o, c, req, p.deferredStart); err != nil {
			return err
		}
		done, rev, err := c.Promote(o, req)
		if err != nil || done.Outcome == core.AlreadyPromoted {
			return err
		}
		made := &done.Record.Promotions[len(done.Record.Promotions)-1]
		made.Consistent, made.KeepsTombstones = req.At != nil, keepsTombstones(rec, o.Topic())
		made.KeepsAfterSwitchover, made.CompleteAt = made.KeepsTombstones, pr.completeAt(c, p.id, rec, made.LogEnd)
		if err := pr.decideTransactions(p, c, o.Log(), chooser, &done.Record); err != nil {
			return err
		}
		cov := c.Coverage(rec.Mirror, o.Log().View().LogStart)
		cov.SourceDeleted = sourceloss.IsKept(pr.link.SourceLoss(), p.tp.Topic, rec)
		made.Coverage = cov
		p.held = done.Made.EndBefore > 0
		if p.held { // as before any truncation (R20): this node may be the last to learn of the promotion
			o.Hold(true)
		}
		out = host.NewAwaited(p.id, rev, done.Record)
		return nil
	})
	if err == nil {
		err = pr.mayEnd(p.start)
	}
	if err != nil {
		return nil, err
	}
	return out, nil
}

// completeAt returns meta.PromotionRecord.CompleteAt.
func (pr *Promoter) completeAt(c *copier.Copier, id meta.PartitionID, rec *meta.PartitionRecord, end types.Offset) types.Millis {
	image := pr.link.Node.Image()
	if image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return 0
	}
	return max(c.CompleteAt(end, image.SourceOffsets(id, rec.Mirror)), 0)
}

// settleAfter ends an attempt once its change has an outcome, or at once if it has prepared none.
func (pr *Promoter) settleAfter(p promoting, c *host.Awaited) {
	if c == nil {
		pr.release(p)
		pr.promotions.Settle(p.id)
		return
	}
	tell := c.Done
	c.Done = func(applied bool) {
		if !applied {
			pr.release(p)
		}
		pr.promotions.Settle(p.id)
		tell(applied)
	}
}

// release lets clients read a partition again whose promotion was not committed.
func (pr *Promoter) release(p promoting) {
	if p.held {
		_ = p.part.Do(pr.link.Detached(), func(o host.Owned) error { // a partition that is gone needs no release
			o.Hold(false)
			return nil
		})
	}
}

// keepsTombstones reports whether a return to Kafka may follow a promotion. Its copy is slow for a compacted log, and
// the replay of a tail needs the tombstones.
func keepsTombstones(rec *meta.PartitionRecord, topic config.Topic) bool {
	if topic.Delete && topic.RetentionBytes >= 0 { // they would take the room of live keys
		return false
	}
	return len(rec.Timelines.SinceKafka()) > 0
}

// mayEnd refuses what was asked of an earlier start. A start is ordered in the
// mirror's record before any partition follows it: who has seen a partition's record
// of a later start, and looks then, sees that.
//
// Invariant I-261 (R23): a promotion ends the start that it was asked of, however late it comes.
func (pr *Promoter) mayEnd(start string) error {
	e, ok := pr.link.Node.Image().Mirror(pr.link.Name)
	if start == "" || pr.link.Rules.PromoteAnyStart || ok && e.Record.StartID == start {
		return nil
	}
	return &core.Refusal{Reason: core.StaleRequest, Detail: "the mirror entered a new generation after the failover was requested"}
}

// servedEnds waits until the promoted partitions serve clients, and returns their ends in order.
func (pr *Promoter) servedEnds(ctx context.Context, image *meta.Image, topics []string, began types.Millis, faults map[types.TopicPartition]string) (ends []coordinator.Cut) {
	for p := range image.Partitions() {
		if p.Record == nil || p.Record.Mirror == nil || p.Record.Mirror.Name != pr.link.Name || !p.Record.Writable || p.Record.Leader != pr.link.Node.NodeID() {
			continue
		}
		part, held := pr.link.Node.Partition(p.ID.Topic, p.ID.Number)
		if !held || (len(topics) > 0 && !slices.Contains(topics, part.Name().Topic)) {
			continue
		}
		if err := host.DiskFull(pr.link.Storage, p.ID); err != nil {
			faults[part.Name()] = err.Error()
			continue
		}
		if err := host.AwaitServing(ctx, part, p.Record.LeaderEpoch); err != nil {
			faults[part.Name()] = "failed over, but not serving yet: " + err.Error()
			continue
		}
		n := len(p.Record.Promotions)
		if n == 0 {
			continue
		}
		end, err := promotedEnd(ctx, part, &p.Record.Promotions[n-1], began)
		if err != nil {
			faults[part.Name()] = "failed over, but the groups' offsets have not been adjusted yet: " + err.Error()
			continue
		}
		// A running source can have added the first record beyond the point after followCut.
		end.EvictsReaders = p.Record.Promotions[n-1].EndBefore > 0 && pr.unevicted[end.TopicPartition]
		ends = append(ends, end)
	}
	slices.SortFunc(ends, func(a, b coordinator.Cut) int { return host.ComparePartitions(a.TopicPartition, b.TopicPartition) })
	return ends
}

// adjustGroups takes the ends to the coordinators. After an error, the next call evicts the same readers.
func (pr *Promoter) adjustGroups(ctx context.Context, ends []coordinator.Cut) error {
	if err := pr.groups.AtFailover(ctx, ends); err != nil {
		return err
	}
	for _, c := range ends {
		if c.EvictsReaders {
			delete(pr.unevicted, c.TopicPartition)
		}
	}
	return nil
}

// afterPromotion brings the groups' offsets in line with the promoted logs, and records the events.
// It skips the ends in lowered, because applications may have committed beyond them since.
// The caller holds the promotion lock.
func (pr *Promoter) afterPromotion(ctx context.Context, topics []string, began types.Millis, lowered map[types.TopicPartition]types.Offset, faults map[types.TopicPartition]string) {
	image := pr.link.Node.Image()
	ctx, cancel := clock.WithTimeout(ctx, host.ForSize(image, host.ServingTimeout))
	defer cancel()
	ends := pr.servedEnds(ctx, image, topics, began, faults)
	if len(ends) == 0 {
		return
	}
	due := slices.DeleteFunc(slices.Clone(ends), func(c coordinator.Cut) bool {
		end, done := lowered[c.TopicPartition]
		return done && end == c.Offset && !c.EvictsReaders
	})
	var err error
	if len(due) > 0 {
		err = pr.adjustGroups(ctx, due)
	}
	if err == nil && len(topics) == 0 && len(faults) == 0 {
		pr.settled.Store(int64(image.Revision()))
	}
	for _, c := range ends {
		tp, end := c.TopicPartition, c.Offset
		if at, told := pr.told[tp]; faults[tp] == "" && (!told || at != c.OwnEpoch) {
			pr.told[tp] = c.OwnEpoch
			pr.link.Emit(status.Event{
				At: pr.link.Node.Now(), Mirror: pr.link.Name, Kind: "PROMOTED", Topic: tp.Topic, Partition: tp.Partition, From: end, To: end,
				Message: fmt.Sprintf("%s: failed over at offset %d, clients may write", tp, end),
			})
		}
	}
	if err != nil {
		reason := "failed over, but the groups' offsets have not been adjusted yet: " + err.Error()
		for _, c := range due {
			faults[c.TopicPartition] = reason
		}
	}
}

// LateSyncMs allows for clock skew, and for a mirrored offset that is written just after its
// partition's promotion.
const LateSyncMs = 2000

// promotedEnd says which committed offsets a promotion lowers. Every restart repeats the
// failover, and must not undo what consumers have committed since.
func promotedEnd(
	ctx context.Context, part host.Partition, p *meta.PromotionRecord, began types.Millis,
) (coordinator.Cut, error) {
	c := coordinator.Cut{TopicPartition: part.Name(), Offset: p.LogEnd, OwnEpoch: p.PromotedEpoch, OwnSince: p.At}
	if p.At >= began {
		c.OwnSince += LateSyncMs
	}
	if p.EndBefore == 0 {
		return c, nil
	}
	// A leader whose metadata lags truncates late. No commit before that can refer to the promoted log.
	reachedAt := make(chan types.Millis, 1)
	err := part.Do(ctx, func(o host.Owned) error {
		reachedAt <- o.ReachedPointAt()
		return nil
	})
	if err == nil {
		c.OwnSince = max(c.OwnSince, <-reachedAt)
	}
	return c, err
}
