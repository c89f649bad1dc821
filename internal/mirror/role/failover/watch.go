package failover

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/eventlog"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/rewind"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// Watcher watches the old source after a failover: nobody may write there any more.
type Watcher struct {
	// IsSilent, which may be nil, reports a broker that does not respond. Its partitions are not checked.
	IsSilent func(address string) bool
	// SawKafka, which may be nil, gets the end offsets that each check has read from Apache Kafka, without those that a return
	// explains. It must not block.
	SawKafka func(ends map[meta.PartitionID]types.Offset)

	link  *host.Link
	fence sourcefence.Watch
	// written is set once a partition has grown between two checks, until the fence's watch knows. Only Loop uses it.
	written bool
	// checks counts the checks since the source was last unreachable. Only Loop uses it.
	checks int
	// abortedEnds has the first end of each partition that was seen after the forced abort of the return abortedID.
	// Only Loop uses them.
	abortedID   string
	abortedEnds map[types.TopicPartition]types.Offset

	mu sync.Mutex
	// guards the following
	seen map[meta.PartitionID]*watched
	// counted has the partitions whose records at the source the last check has counted, and checkedAt is when it ended.
	counted   map[meta.PartitionID]bool
	checkedAt types.Millis
	// tails has the results of TailTimes.
	tails map[meta.PartitionID]rewind.TailTimes
	// kind is that of the source if the last check reached it, and failure why it did not.
	kind, failure string
	// unmatched has the topics of the last complete listing that had no copy here, or is nil.
	unmatched *source.Metadata
}

// watched is one promoted partition at its old source.
type watched struct {
	promoted types.LeaderEpoch // of the promotion that it belongs to; none while no client can write there
	shown    status.OldSource
	aborts   int64 // the markers found after the promotion that change nothing
	alarm    *status.SplitBrainAlarm
	told     time.Time // of the last event
	// heldAt is when a replica was last out of sync or a broker silent. Either can hold the high watermark below records
	// from before the promotion.
	heldAt types.Millis
}

// catchUpMs is the time that a broker gets from its first response until it has caught up or left the ISRs.
const catchUpMs types.Millis = 120_000

// retellEvery bounds how often a source that goes on moving is told again.
const retellEvery = time.Minute

// NewWatcher returns a watcher of link's source. The caller runs Loop.
func NewWatcher(link *host.Link) *Watcher {
	return &Watcher{link: link, seen: map[meta.PartitionID]*watched{}}
}

// pacedFrom is the number of partitions from which a check can take a real share of a node's time.
const pacedFrom = 5000

// checkPause is the wait after a successful check. Checks of a large mirror take at most a tenth of the
// time, so that they leave room for a recovery, but are never more than four intervals apart.
func checkPause(interval, took time.Duration, partitions int) time.Duration {
	if partitions < pacedFrom {
		return interval
	}
	return min(max(interval, 9*took), 4*interval)
}

// Loop checks the old source every mirror.watch.source.ms while any partition is promoted, or a return has
// deleted topics to carry back.
func (w *Watcher) Loop() {
	nothingAt := meta.Revision(-1)       // the revision at which nothing was promoted
	took, checked := time.Duration(0), 0 // of the last check, if it succeeded
	promotedBefore := 0
	for {
		every := w.link.Settings().WatchSourceMs
		if every < 0 {
			every = 1000 // it may be asked for later
		}
		if !host.Sleep(w.link.Ctx, checkPause(mirrorconfig.Duration(max(every, 50)), took, checked)) {
			return
		}
		checked = 0
		revision := w.link.Node.Image().Revision()
		if revision == nothingAt {
			continue
		}
		list := w.promoted()
		isIdle := len(list) == 0 && len(w.link.Record().CurrentStay().Topics) == 0
		if isIdle {
			nothingAt = revision
		}
		w.count()
		if isIdle || w.link.Settings().WatchSourceMs < 0 || w.link.Client == nil {
			w.setResult("", nil, nil)
			w.noteTails(nil, 0)
			w.fence.Reset()
			w.checks = 0
			w.keepUnmatched(&source.Metadata{})
			continue
		}
		if len(list) != promotedBefore { // a failover or a return has changed what the last listing meant
			w.checks = 0
		}
		promotedBefore = len(list)
		began, beganAt := clock.Now(w.link.Ctx), w.link.Node.Now()
		kind, err := w.look(source.Skipping(w.link.Ctx, w.IsSilent), list)
		w.setResult(kind, list, err)
		w.noteTails(list, beganAt)
		if kind == status.SourceKafka && w.SawKafka != nil {
			w.SawKafka(clientsEnds(list))
		}
		if err != nil {
			w.link.Health.Failed(syncWatch, err) // a source that is gone is what a failover is for
			continue
		}
		w.link.Health.OK(syncWatch)
		if kafka, ok := w.link.Client.(sourcefence.Lister); ok {
			w.fence.Observe(w.link.Ctx, kafka, w.link.Record().SourceFence, types.Millis(began.UnixMilli()), w.written)
		}
		w.written = false
		took, checked = clock.Since(w.link.Ctx, began), len(list)
	}
}

// checksPerListing is how often a check lists all of the source's topics, and not only those that are led here.
const checksPerListing = 6

// syncWatch names the watch among the syncs whose health is told.
const syncWatch = "old source"

// target is a promoted partition that is led here.
type target struct {
	id   meta.PartitionID
	tp   types.TopicPartition
	made *meta.PromotionRecord
	// completed are the transactions that the promotion has committed.
	completed meta.MarkerEpochs
	source    source.Partition
	end       types.Offset // of the source
	after     types.Offset // first record at the source with a time stamp after the promotion, -1: none; set if isDated
	// isDated is set if the records' timestamps decide what was written after the promotion.
	isDated bool
	// mayBeHeld is set if this check renews watched.heldAt.
	mayBeHeld bool
	// isCounted is set once this check has read the partition's end, or found that the source no longer has it.
	isCounted bool
	// hasEnd is set in the first case, and isExempt too if no client can have written up to that end.
	hasEnd, isExempt bool
}

// clientsEnds returns the end offsets that a check has read, and that clients may have raised.
func clientsEnds(list []*target) map[meta.PartitionID]types.Offset {
	ends := map[meta.PartitionID]types.Offset{}
	for _, t := range list {
		if t.hasEnd && !t.isExempt {
			ends[t.id] = t.end
		}
	}
	return ends
}

// promoted lists what is to be watched, and forgets what no longer is.
func (w *Watcher) promoted() []*target {
	node := w.link.Node
	image := node.Image()
	var list []*target
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			rec := p.Record
			if rec == nil || rec.Mirror == nil || rec.Mirror.Name != w.link.Name || !rec.Writable || rec.Leader != node.NodeID() || len(rec.Promotions) == 0 {
				continue
			}
			tp := types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}
			list = append(list, &target{id: p.ID, tp: tp, made: rec.LastPromotion(), completed: rec.CompletedTransactions})
		}
	}
	listed := make(map[meta.PartitionID]bool, len(list))
	for _, t := range list {
		listed[t.id] = true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	for id := range w.seen {
		if !listed[id] {
			delete(w.seen, id) // a mirror again, deleted, or led elsewhere
		}
	}
	return list
}

// look checks all partitions at the source once. kind is empty if the source did not respond.
func (w *Watcher) look(ctx context.Context, list []*target) (kind string, err error) {
	client := w.link.Client
	names := map[string]bool{}
	for _, t := range list {
		names[t.tp.Topic] = true
	}
	asked := append([]string{}, slices.Sorted(maps.Keys(names))...)
	if w.checks%checksPerListing == 0 {
		asked = nil // all topics
	}
	md, err := client.Metadata(ctx, asked)
	if err != nil {
		w.checks = 0
		return "", err
	}
	w.checks++
	if rec := w.link.Record(); rec.SourceClusterID != "" && md.ClusterID != rec.SourceClusterID {
		return "", fmt.Errorf("the source's address belongs to another cluster (%s)", md.ClusterID)
	}
	if kind = status.SourceKafka; md.Tidemark {
		kind = status.SourceTidemark
	}
	if asked == nil {
		w.keepUnmatched(md)
	}
	topics := map[string]*source.Topic{}
	for i := range md.Topics {
		topics[md.Topics[i].Name] = &md.Topics[i]
	}
	byLeader := map[types.BrokerID][]*target{}
	for _, t := range list {
		at := topics[t.tp.Topic]
		if at != nil && at.Code != source.CodeNone {
			t.isCounted = at.Code == source.CodeUnknownTopicOrPartition
			continue
		}
		if at == nil || int(t.tp.Partition) >= len(at.Partitions) || !host.IsSourceTopic(w.link.Node.Image(), t.id, at.ID) {
			t.isCounted = true // deleted or recreated, and NeverMirrored reports the latter
			continue
		}
		if t.source = at.Partitions[t.tp.Partition]; t.source.Leader != types.NoBroker {
			byLeader[t.source.Leader] = append(byLeader[t.source.Leader], t)
		}
	}
	for _, b := range md.Brokers {
		if w.IsSilent != nil && w.IsSilent(b.Address()) {
			delete(byLeader, b.ID)
			for _, t := range list {
				t.mayBeHeld = true
			}
		}
	}
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		for chunk := range slices.Chunk(byLeader[leader], host.PartitionsPerListOffsets) {
			if err := w.lookAt(ctx, leader, chunk); err != nil {
				return "", err
			}
		}
	}
	w.count()
	return kind, nil
}

// lookAt asks one leader, and judges what it says of each partition.
func (w *Watcher) lookAt(ctx context.Context, leader types.BrokerID, list []*target) error {
	client := w.link.Client
	queries := make([]source.OffsetQuery, len(list))
	lineage := make([]source.LineageQuery, len(list))
	for i, t := range list {
		queries[i] = source.OffsetQuery{TopicPartition: t.tp, CurrentEpoch: types.NoLeaderEpoch, Timestamp: source.Latest}
		lineage[i] = source.LineageQuery{TopicPartition: t.tp, TopicID: t.id.Topic}
	}
	told, err := client.Lineage(ctx, leader, lineage)
	if err != nil {
		return err
	}
	ends, err := client.ListOffsets(ctx, leader, queries)
	if err != nil {
		return err
	}
	// A search by time reads the source's log, so most checks leave it out.
	queries = nil
	for _, t := range list {
		t.isDated = !w.isKnown(t) || w.mayHaveCommittedTail(t, ends[t.tp].Offset)
		if l, ok := told[t.tp]; (!ok || !l.IsMirror && l.Writable) && t.isDated {
			queries = append(queries, source.OffsetQuery{TopicPartition: t.tp, CurrentEpoch: types.NoLeaderEpoch, Timestamp: t.made.At + 1})
		}
	}
	var after map[types.TopicPartition]source.OffsetAnswer
	if len(queries) > 0 {
		if after, err = client.ListOffsets(ctx, leader, queries); err != nil {
			return err
		}
	}
	var moved []*target
	events := sync.OnceValue(w.sourceEvents)
	for _, t := range list {
		if end, responded := ends[t.tp]; !responded || end.Code != 0 || after[t.tp].Code != 0 {
			continue
		}
		t.end, t.after, t.isCounted, t.hasEnd = ends[t.tp].Offset, types.NoOffset, true, true
		if a, asked := after[t.tp]; asked {
			t.after = a.Offset
		}
		if l, ok := told[t.tp]; ok && (l.IsMirror || !l.Writable) { // nobody writes to it
			w.exempt(t, status.OldSource{Mirror: l.IsMirror})
		} else if ret := w.link.Record().Return; ret.Explains(t.tp, t.end) || w.mayBeCopied(ret, t) {
			w.exempt(t, status.OldSource{Unmirrored: tailAfterAbort(ret, t.tp)})
		} else if written, err := w.judge(ctx, leader, t, events); err != nil {
			return err
		} else if written {
			moved = append(moved, t)
		}
	}
	if len(moved) > 0 {
		w.alarm(ctx, leader, moved)
	}
	return nil
}

// isKnown reports whether a partition has been judged since its promotion.
func (w *Watcher) isKnown(t *target) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[t.id] != nil && w.seen[t.id].promoted == t.made.PromotedEpoch
}

// mayHaveCommittedTail reports whether a known partition's end may have risen only because its replicas have caught up.
func (w *Watcher) mayHaveCommittedTail(t *target, end types.Offset) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.seen[t.id]
	wasHeld := s.heldAt > 0 && s.shown.SeenAt-s.heldAt < catchUpMs
	return wasHeld && s.alarm == nil && end > s.shown.End
}

// exempt records a partition whose growth at the source is no alarm.
func (w *Watcher) exempt(t *target, shown status.OldSource) {
	shown.End, shown.SeenAt, t.isExempt = t.end, w.link.Node.Now(), true
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen[t.id] = &watched{promoted: types.NoLeaderEpoch, shown: shown}
}

// mayBeCopied reports whether a partition's end is that of a return whose forced abort could not record it.
func (w *Watcher) mayBeCopied(ret *meta.Return, t *target) bool {
	topic := ret.Topic(t.tp.Topic)
	if topic == nil || ret.Phase != meta.ReturnAborted || !ret.Force || !ret.Prepared || int(t.tp.Partition) >= len(topic.Partitions) {
		return false
	}
	if w.abortedID != ret.ID {
		w.abortedID, w.abortedEnds = ret.ID, map[types.TopicPartition]types.Offset{}
	}
	if first, seen := w.abortedEnds[t.tp]; seen {
		return t.end == first
	}
	partition, held := w.link.Node.Partition(t.id.Topic, t.id.Number)
	if !held {
		return false
	}
	local, open := partition.View()
	if !open || t.end > topic.Partitions[t.tp.Partition].Map.Position(local.LogEnd) {
		return false
	}
	w.abortedEnds[t.tp] = t.end
	return true
}

// tailAfterAbort is the size of the unmirrored tail that an aborted return has left at Kafka.
func tailAfterAbort(ret *meta.Return, tp types.TopicPartition) int64 {
	if t := ret.Topic(tp.Topic); !ret.Active() && t.Mode != meta.ModeRebuild && t.Partitions[tp.Partition].ProvedIn == 0 {
		return int64(t.Partitions[tp.Partition].End - t.Partitions[tp.Partition].Tail)
	}
	return 0
}

// judge reports whether clients have written to a partition at the source since the last check.
// At the first check, and while replicas are catching up, records with older timestamps than the promotion are the unmirrored tail.
// Transaction markers and elections are no writes.
func (w *Watcher) judge(ctx context.Context, leader types.BrokerID, t *target, events func() map[types.TopicPartition][]status.Event) (written bool, err error) {
	var s watched
	known := w.isKnown(t)
	if known {
		w.mu.Lock()
		s = *w.seen[t.id]
		w.mu.Unlock()
	}
	from, first := min(s.shown.End, t.end), false
	if !known {
		end, recorded := remembered(t, events()[t.tp]) // from before a restart
		if s.promoted, from, first = t.made.PromotedEpoch, t.end, !recorded; recorded {
			from = min(from, end)
		}
		if t.after >= 0 {
			from = min(from, t.after)
		}
	} else if t.isDated && t.after < 0 {
		from = t.end
	} else if t.isDated { // the newer ones may be only markers
		from = max(from, min(t.after, t.end))
	}
	if t.mayBeHeld || t.source.InSync < t.source.Replicas {
		s.heldAt = w.link.Node.Now()
	}
	// Markers can be older than the promotion: a cut lets transactions time out, and the source can write a commit that
	// the promotion is completing.
	mayHaveOlderMarkers := w.link.Record().Route != nil || len(t.completed) > 0
	if unread := max(s.shown.End, t.made.LogEnd); mayHaveOlderMarkers && unread < from {
		next, aborts, err := w.skipMarkers(ctx, leader, t, unread)
		if err != nil {
			return false, err
		}
		if next >= from {
			from, s.aborts = next, s.aborts+aborts
		}
	}
	if s.alarm == nil {
		var aborts int64
		if from, aborts, err = w.skipMarkers(ctx, leader, t, from); err != nil {
			return false, err
		}
		s.aborts += aborts
	}
	now := w.link.Node.Now()
	s.shown = status.OldSource{End: t.end, SeenAt: now, Unmirrored: max(int64(t.end-t.made.LogEnd)-s.aborts, 0)}
	if written = from < t.end; written {
		next := status.SplitBrainAlarm{From: from, FirstAt: now}
		if s.alarm != nil {
			next = *s.alarm // one that was handed out is not changed
		}
		next.To, next.LastAt, next.Epoch = max(next.To, t.end), now, t.source.LeaderEpoch
		s.alarm, w.written = &next, w.written || known
	}
	w.mu.Lock()
	w.seen[t.id] = &s
	w.mu.Unlock()
	if first && !written && s.shown.Unmirrored > 0 {
		w.link.Emit(status.Event{
			At: now, Mirror: w.link.Name, Kind: eventlog.SourceAhead, Topic: t.tp.Topic, Partition: t.tp.Partition, From: t.made.LogEnd, To: t.end, Records: s.shown.Unmirrored,
			Message: fmt.Sprintf("%s: the old source is back and has offsets %d to %d that were not mirrored (epoch %d); "+
				"those of Apache Kafka are copied to the vault now, and a failback at a Tidemark source saves them there",
				t.tp, t.made.LogEnd, t.end-1, t.source.LeaderEpoch),
		})
	}
	return written, nil
}

// sourceEvents returns the events that recorded the old source's end offsets, oldest first.
func (w *Watcher) sourceEvents() map[types.TopicPartition][]status.Event {
	events := map[types.TopicPartition][]status.Event{}
	for _, e := range w.link.Journal.List() {
		if (e.Kind == eventlog.SplitBrain || e.Kind == eventlog.SourceAhead) && e.Mirror == w.link.Name {
			tp := types.TopicPartition{Topic: e.Topic, Partition: e.Partition}
			events[tp] = append(events[tp], e)
		}
	}
	return events
}

// remembered finds in the event log where the source was seen to end after the
// promotion; it outlives restarts.
func remembered(t *target, events []status.Event) (end types.Offset, ok bool) {
	for _, e := range events {
		if e.At >= t.made.At {
			end, ok = e.To, true
		}
	}
	return end, ok
}

// alarm tells what has moved, with the producers if the source says them.
func (w *Watcher) alarm(ctx context.Context, leader types.BrokerID, moved []*target) {
	tps := make([]types.TopicPartition, len(moved))
	for i, t := range moved {
		tps[i] = t.tp
	}
	producers, err := w.link.Client.Producers(ctx, leader, tps)
	if err != nil {
		w.link.Logger.Warn("cannot list the old source's producers", "mirror", w.link.Name, "err", err)
	}
	for _, t := range moved {
		w.tell(t, producers[t.tp])
	}
}

func (w *Watcher) tell(t *target, producers []source.Producer) {
	w.mu.Lock()
	s := w.seen[t.id]
	if s == nil || s.alarm == nil {
		w.mu.Unlock()
		return
	}
	next := *s.alarm
	next.Producers = nil
	for _, p := range producers {
		if p.LastAt > t.made.At || p.LastAt < 0 {
			next.Producers = append(next.Producers, status.AlarmProducer{ID: p.ID, Epoch: p.Epoch, LastAt: p.LastAt})
		}
	}
	s.alarm = &next
	due := clock.Since(w.link.Ctx, s.told) >= retellEvery
	if due {
		s.told = clock.Now(w.link.Ctx)
	}
	w.mu.Unlock()
	if !due {
		return
	}
	w.link.Emit(status.Event{
		At: next.LastAt, Mirror: w.link.Name, Kind: eventlog.SplitBrain, Topic: t.tp.Topic, Partition: t.tp.Partition, From: next.From, To: next.To, Records: int64(next.To - next.From),
		Message: fmt.Sprintf("%s: SPLIT BRAIN: %s", t.tp, next.Words()),
	})
}

// count shows how many partitions are alarmed.
func (w *Watcher) count() {
	w.mu.Lock()
	n := 0
	for _, s := range w.seen {
		if s.alarm != nil {
			n++
		}
	}
	w.mu.Unlock()
	w.link.Metrics.Mirror.SplitBrain.WithLabelValues(w.link.Name).Set(float64(n))
}

// Seen returns what is known of a partition at the old source, and its alarm. Either may be nil.
func (w *Watcher) Seen(id meta.PartitionID) (*status.OldSource, *status.SplitBrainAlarm) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if s := w.seen[id]; s != nil {
		return new(s.shown), s.alarm
	}
	return nil, nil
}

// countLasts is how long the result of a check is current. It covers the longest pause between two checks with the
// default interval.
const countLasts types.Millis = 30_000

// IsCounted reports whether a recent check, which ended after a promotion, has counted what only the old source has of
// a partition.
func (w *Watcher) IsCounted(id meta.PartitionID, promotedAt types.Millis) bool {
	now := w.link.Node.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.counted[id] && w.checkedAt >= max(promotedAt, now-countLasts)
}

// TailTimes returns what the checks have found of a promoted partition's tail, or the zero value before the first one.
func (w *Watcher) TailTimes(id meta.PartitionID) rewind.TailTimes {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.tails[id]
}

func (w *Watcher) noteTails(checked []*target, began types.Millis) {
	w.mu.Lock()
	defer w.mu.Unlock()
	next := make(map[meta.PartitionID]rewind.TailTimes, len(checked))
	for _, t := range checked {
		times, s := w.tails[t.id], w.seen[t.id]
		if t.isCounted && (!t.hasEnd || s != nil && s.shown.End == t.end && s.shown.Unmirrored == 0) {
			times.Absent = began
		}
		isGrowing := s != nil && s.alarm != nil && began-s.alarm.LastAt < restorepoint.MaxRewind
		if times.Quiet == 0 || t.isCounted && !isGrowing {
			times.Quiet = began
		}
		if isGrowing { // it counts at once, however long it had been quiet
			times.Quiet = t.made.At
		}
		next[t.id] = times
	}
	w.tails = next
}

func (w *Watcher) setResult(kind string, checked []*target, err error) {
	counted := make(map[meta.PartitionID]bool, len(checked))
	for _, t := range checked {
		counted[t.id] = t.isCounted
	}
	now := w.link.Node.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.kind, w.failure, w.counted, w.checkedAt = kind, "", counted, now
	if err != nil {
		w.failure = err.Error()
	}
}

// Source returns the kind of the old source if the last check succeeded, or else why it failed.
// Both are empty before the first check.
func (w *Watcher) Source() (kind, failure string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.kind, w.failure
}

// FenceFault says why the fence at the old source does not hold, if there is one.
func (w *Watcher) FenceFault() string { return w.fence.Fault() }

func (w *Watcher) keepUnmatched(all *source.Metadata) {
	names := w.link.Filter().NeverMirrored(w.link.Node.Image(), w.link.Record(), all)
	unmatched := &source.Metadata{Tidemark: all.Tidemark}
	for _, t := range all.Topics {
		if _, listed := slices.BinarySearch(names, t.Name); listed {
			unmatched.Topics = append(unmatched.Topics, t)
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unmatched = unmatched
}

// NeverMirrored returns the old source's topics whose records Seen does not cover. It leaves out those that have been
// mirrored since they were listed.
func (w *Watcher) NeverMirrored() []string {
	w.mu.Lock()
	unmatched := w.unmatched
	w.mu.Unlock()
	if unmatched == nil {
		return nil
	}
	return w.link.Filter().NeverMirrored(w.link.Node.Image(), w.link.Record(), unmatched)
}
