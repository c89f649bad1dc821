package tasks

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/tokafka/kafkareturn/halts"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/logcopy"
	"tidemark/internal/protocol/source"
)

const (
	// turnTime is how long a partition keeps its lane while others wait for one, and lastTurnTime once its task is to end.
	turnTime     = 5 * time.Second
	lastTurnTime = time.Second
	// followPause separates the visits of a partition that has caught up.
	followPause = time.Second
	// rejectedPause precedes the retry of a request that Kafka has rejected, because somebody may have removed the cause.
	rejectedPause = 10 * time.Second
	dueInterval   = 250 * time.Millisecond
)

// turn is a partition's place in a schedule.
type turn struct {
	Part
	index  int
	result Result
	// view and bounds were read after its last visit.
	view   kafkastate.View
	bounds *source.Bounds
	leader types.BrokerID
	// hasCaughtUp is set from a complete visit until a failure. seen is then the local log's last stable offset at that visit.
	hasCaughtUp bool
	seen        types.Offset
	// first is the result of its first unfinished visit. It has caught up once it has copied to the End of that.
	first *Result
	// dueAt is set while it rests between two visits.
	dueAt time.Time
}

// schedule gives a job's partitions their turns. Each gets one visit, unless the task follows. Only run's goroutine
// changes it: the others send it what is to be done when they end.
type schedule struct {
	*pool
	job    *job
	work   func(*Visit) error
	turns  []*turn
	epochs epochEnds
	// unsettled has the partitions for whose sake a task that follows has to last.
	unsettled map[*turn]bool
	// Partitions that have caught up have their own lanes, so neither they nor the others can starve.
	behind, following *queue

	events  chan func()
	pending int // goroutines
}

// visit calls work for each of a job's partitions, and publishes the results.
func (p *pool) visit(ctx context.Context, j *job, work func(*Visit) error) error {
	if len(j.Parts) == 0 {
		return nil
	}
	view, err := kafkastate.ReadView(ctx, p.lanes[0].Client, TopicsOf(j.Parts))
	if err != nil {
		return err
	}
	width := Lanes
	if j.IsWide || j.Kind == Survey { // a survey needs a round trip for each partition, even an idle one
		width = wideLanes
	}
	s := &schedule{
		pool: p, job: j, work: work, events: make(chan func()), unsettled: map[*turn]bool{},
		behind: newQueue(p.lanes[:width]), following: newQueue(p.lanes[wideLanes:]),
	}
	results := make([]Result, len(j.Parts))
	for i, part := range j.Parts {
		if j.Follows {
			results[i] = Result{TopicPartition: part.TopicPartition, IsUnfinished: true}
		}
		s.turns = append(s.turns, &turn{Part: part, index: i, result: results[i]})
		if part.Kind == "" {
			s.unsettled[s.turns[i]] = true
		}
	}
	j.update(func(r *Report) { r.Results = results })
	s.readBounds(ctx, p.lanes[0].Client, view, s.turns)
	s.run(ctx)
	return ctx.Err()
}

func (s *schedule) run(ctx context.Context) {
	ticks := time.NewTicker(dueInterval)
	defer ticks.Stop()
	ending, canceled := s.job.ending.Done(), ctx.Done()
	for {
		isOpen := ctx.Err() == nil && s.job.ending.Err() == nil
		if isOpen {
			s.fillLanes(ctx, s.behind)
			s.fillLanes(ctx, s.following)
		}
		if s.pending == 0 && (!isOpen || !s.job.Follows) {
			return
		}
		s.job.update(func(r *Report) { r.IsSettled = len(s.unsettled) == 0 })
		select {
		case apply := <-s.events:
			s.pending--
			apply()
		case <-ticks.C:
			if isOpen && s.job.Follows {
				s.locate(ctx, s.takeDue(clock.Now(ctx)))
			}
		case <-ending:
			ending = nil
		case <-canceled:
			canceled = nil
		}
	}
}

// spawn calls do in a goroutine, and then its result in run's.
func (s *schedule) spawn(do func() (apply func())) {
	s.pending++
	go func() { s.events <- do() }()
}

// takeDue ends the rest of the partitions that are to be retried or continued, or that have new records.
func (s *schedule) takeDue(now time.Time) (due []*turn) {
	for _, t := range s.turns {
		if !t.dueAt.IsZero() && !now.Before(t.dueAt) && (!t.hasCaughtUp || s.hasGrown(t)) {
			t.dueAt = time.Time{}
			due = append(due, t)
		}
	}
	return due
}

func (s *schedule) hasGrown(t *turn) bool {
	p, held := s.env.Node.Partition(t.ID, t.Partition)
	if !held {
		return false
	}
	marks, isOpen := p.View()
	return isOpen && marks.LastStable > t.seen
}

// locate finds out where partitions stand at Kafka, and queues them.
func (s *schedule) locate(ctx context.Context, turns []*turn) {
	if len(turns) == 0 {
		return
	}
	s.spawn(func() func() {
		view, err := kafkastate.ReadView(ctx, s.scout, TopicsOf(partsOf(turns)))
		return func() {
			if err == nil {
				s.readBounds(ctx, s.scout, view, turns)
				return
			}
			for _, t := range turns {
				failed := t.result
				failed.Error, failed.Permanent, failed.Code = err.Error(), false, ""
				s.endTurn(ctx, t, failed)
			}
		}
	})
}

func partsOf(turns []*turn) (parts []Part) {
	for _, t := range turns {
		parts = append(parts, t.Part)
	}
	return parts
}

// readBounds queues partitions once their leader has responded. Unless the task follows, they wait for all leaders.
func (s *schedule) readBounds(ctx context.Context, kafka source.Writer, view kafkastate.View, turns []*turn) {
	groups := map[types.BrokerID][]*turn{}
	for _, t := range turns {
		t.view, t.leader = view, types.NoBroker
		if at := view.Topics[t.Topic]; at != nil && int(t.Partition) < len(at.Partitions) {
			t.leader = view.Leader(t.TopicPartition)
		}
		group := types.NoBroker
		if s.job.Follows {
			group = t.leader
		}
		groups[group] = append(groups[group], t)
	}
	for _, group := range groups {
		s.spawn(func() func() {
			partitions := PartitionsIn(partsOf(group)) // set-aside copies repeat names, which one request must not
			slices.SortFunc(partitions, host.ComparePartitions)
			bounds := view.Bounds(ctx, kafka, slices.Compact(partitions))
			var epochs epochEnds
			if s.job.Kind == Survey {
				epochs = s.readLastEpochs(ctx, view, s.job.Parts)
			}
			return func() {
				s.epochs = epochs
				for _, t := range group {
					t.bounds = bounds[t.TopicPartition]
					s.enqueue(t)
				}
			}
		})
	}
}

func (s *schedule) enqueue(t *turn) {
	if t.hasCaughtUp {
		s.following.add(t)
	} else {
		s.behind.add(t)
	}
}

func (s *schedule) fillLanes(ctx context.Context, q *queue) {
	for t, l := q.take(); t != nil; t, l = q.take() {
		v := s.newVisit(ctx, t, l, q)
		s.spawn(func() func() {
			for _, b := range v.View.Brokers {
				l.Client.SetBroker(b)
			}
			switch err := guarded(v, s.work); {
			case errors.Is(err, logcopy.ErrTurnOver):
				v.Result.IsUnfinished = true
			case err != nil:
				v.Result.Error, v.Result.Permanent, v.Result.Code = err.Error(), halts.IsPermanent(err), halts.Code(err)
			}
			return func() {
				q.release(l)
				t.seen = v.Marks.LastStable
				s.endTurn(ctx, t, v.Result)
			}
		})
	}
	q.isCrowded.Store(len(q.waiting) > 0)
}

func (s *schedule) newVisit(ctx context.Context, t *turn, l *lane, q *queue) *Visit {
	j, began := s.job, clock.Now(ctx)
	v := &Visit{
		Ctx: ctx, Env: s.env, lane: l, Part: t.Part, View: t.view, Bounds: t.bounds, epochEnds: s.epochs,
		Result: Result{TopicPartition: t.TopicPartition}, onlyReads: j.Revision == 0 || j.Kind == Save,
	}
	v.Kind = cmp.Or(t.Kind, j.Kind)
	if j.Revision != 0 {
		v.fetchBytes = int32(readBackBytes / len(j.Parts))
	}
	v.Publish = func() { j.update(func(r *Report) { r.Results[t.index] = v.Result }) }
	if j.Follows {
		v.IsTurnOver = func() bool {
			took := clock.Since(ctx, began)
			return took >= turnTime && q.isCrowded.Load() || took >= lastTurnTime && j.ending.Err() != nil
		}
	}
	return v
}

// endTurn publishes a partition's result, and decides when it is visited again.
func (s *schedule) endTurn(ctx context.Context, t *turn, result Result) {
	now := clock.Now(ctx)
	switch {
	case result.Error != "":
		t.hasCaughtUp, result.IsUnfinished = false, false
		if !result.Permanent {
			t.dueAt = now.Add(halts.RetryPause)
		} else if result.Code == meta.HaltRefused {
			t.dueAt = now.Add(rejectedPause)
		}
	case !result.IsUnfinished:
		t.hasCaughtUp, t.dueAt = true, now.Add(followPause)
	case t.hasCaughtUp: // it has done what the task is for, and is only following
		result.IsUnfinished, result.UncopiedEpoch = false, t.result.UncopiedEpoch
		t.dueAt, t.seen = now, types.NoOffset
	case t.first == nil:
		t.first, t.dueAt = new(result), now
	case result.Copied >= t.first.End: // a log that grows faster than it is copied must not make the task endless
		result.IsUnfinished, result.UncopiedEpoch = false, t.first.UncopiedEpoch
		t.hasCaughtUp, t.dueAt, t.seen = true, now, types.NoOffset
	default:
		t.dueAt = now
	}
	t.result = result
	if result.IsUnfinished && t.Kind == "" {
		s.unsettled[t] = true
	} else {
		delete(s.unsettled, t)
	}
	s.job.update(func(r *Report) { r.Results[t.index] = result })
}
