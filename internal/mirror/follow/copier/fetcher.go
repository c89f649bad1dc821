package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"tidemark/internal/base/clock"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/batch"
)

// fetcherKey names a fetcher: one or a few for each source broker
// (mirror.fetchers.per.source.broker), each with a connection and a session of its own.
type fetcherKey struct {
	broker types.BrokerID
	lane   int
}

// fetcher fetches from one source broker what the copiers of many partitions
// ask for, hands the answers to their shards and waits for them, but not long
// for a slow one: that one leaves the session until it asks again.
type fetcher struct {
	set   *Set
	link  *host.Link
	key   fetcherKey
	lanes *lanes
	// workers are not the set's, because handling a response may take another request to this broker.
	workers workers

	mu sync.Mutex
	// guards the following
	pending map[*Copier]*want
	ended   bool
	wake    chan struct{}

	seenAt atomic.Int64 // wall clock in ms of the last good answer
	// answeredTo is when the request was sent to which that answer came; it is
	// set once the answer's marks are with the copiers.
	answeredTo atomic.Int64

	// The rest belongs to the loop.

	session host.Session
	wants   map[types.TopicPartition]*want
	// answered and peeking spare each round a pass over all wants. They may list more than applies.
	answered []types.TopicPartition
	peeking  []*want
	fails    int // fetches in a row that came to nothing
	sent     types.Millis
	quota    sourceQuota
	sweeper  sweeper
	// idle: the last response was empty, and no request has changed since.
	idle bool
}

// want is what one copier asks for; with remove set it asks for nothing any more.
type want struct {
	c      *Copier
	seq    uint64
	fetch  core.Fetch
	remove bool
	leader *sourceLeader
	// offeredBy is the fetcher that has the partition until this one takes it.
	offeredBy *fetcher

	reporting atomic.Bool // a core.Throttled is on its way to the shard

	answered bool  // handed to the copier, which has not asked again yet
	bytesMax int32 // raised to take a batch that is larger than the usual limit
	agreed   bool  // below Fetch v12: OffsetForLeaderEpoch has been asked for this session of the machine
}

// slowShard is how long a fetcher waits for a shard that gets on with nothing
// before it fetches without it, and answersInSlow the partitions of an answer
// for which it waits as long again while the shards do get on: a partition that
// leaves the session only to come back is sent by the source once more, which an
// answer of thousands must not be told for most of them.
const (
	slowShard     = 100 * time.Millisecond
	answersInSlow = 250
)

// throttledBytesMin is the least that a throttled fetch asks for, in bytes.
const throttledBytesMin = 64 << 10

// peekBytes is what a fetch asks for that only compares epochs.
const peekBytes = 1

func laneOf(tp types.TopicPartition, lanes int32) int {
	if lanes <= 1 {
		return 0
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(tp.Topic + "-" + strconv.Itoa(int(tp.Partition)))) // never fails
	return int(h.Sum32() % uint32(lanes))
}

// fetcher gives the fetcher of a source broker, starting it if there is none.
func (set *Set) fetcher(key fetcherKey) *fetcher {
	set.mu.Lock()
	defer set.mu.Unlock()
	if set.closed {
		return nil
	}
	f := set.fetchers[key]
	if f == nil {
		f = &fetcher{set: set, link: set.link, key: key, lanes: set.lanesTo(key.broker), pending: map[*Copier]*want{}, wake: make(chan struct{}, 1), wants: map[types.TopicPartition]*want{}}
		f.session = f.newSession()
		set.fetchers[key] = f
		set.link.Go(f.loop)
	}
	return f
}

func (f *fetcher) newSession() host.Session {
	return f.link.Client.NewSession(f.key.broker, source.SessionOptions{Budget: f.lanes.budget, Lane: f.key.lane})
}

// put queues a wish; of two wishes of a copier the one of the later step counts. False: the
// fetcher has ended, and another takes its place.
func (f *fetcher) put(w *want) bool {
	f.mu.Lock()
	if f.ended {
		f.mu.Unlock()
		return false
	}
	if old := f.pending[w.c]; old == nil || old.seq <= w.seq {
		f.pending[w.c] = w
	}
	f.mu.Unlock()
	clock.Signal(f.wake)
	return true
}

// fetcherIdle is how long a fetcher without partitions waits for one: its broker may have
// left the source for good, and what went wrong with it is nobody's trouble any more.
const fetcherIdle = 5 * time.Minute

func (f *fetcher) loop() {
	for f.link.Ctx.Err() == nil {
		f.set.awaitResumed()
		f.apply()
		if len(f.wants) > 0 {
			f.offerQuiet()
			f.round()
			continue
		}
		woken, err := clock.Wait(f.link.Ctx, fetcherIdle, f.wake)
		if !woken && err == nil && f.end() {
			return
		}
	}
}

// end ends a fetcher that nobody wants anything of.
func (f *fetcher) end() bool {
	r := f.set
	r.mu.Lock()
	defer r.mu.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.pending) > 0 {
		return false
	}
	f.ended = true
	if delete(r.fetchers, f.key); f.key.lane == quietLane {
		f.lanes.quiet.Store(false)
	}
	for key := range r.fetchers {
		if key.broker == f.key.broker {
			return true // another lane of the broker tells its health
		}
	}
	r.link.Health.Forget(f.healthName())
	return true
}

// apply takes the wishes into the session. What was answered and not asked for again leaves it.
func (f *fetcher) apply() {
	f.mu.Lock()
	pending := f.pending
	f.pending = map[*Copier]*want{}
	f.mu.Unlock()
	f.idle = f.idle && len(pending) == 0
	for _, c := range host.InOrder(pending, func(c *Copier) types.TopicPartition { return c.tp }) {
		w := pending[c]
		old := f.wants[c.tp]
		if old != nil && old.c == c && (old.seq > w.seq || old.seq == w.seq && w.offeredBy != nil) {
			continue
		}
		switch gone := w.remove || c.halted.Load() || w.offeredBy != nil && !f.takeOffer(w); { // a halted copier's wish would take its successor's place
		case gone && old != nil && old.c == c:
			f.leave(c.tp)
		case gone:
		default:
			if old != nil && old.c == c && old.bytesMax > 0 && w.fetch.Request.Generation == old.fetch.Request.Generation {
				w.bytesMax, w.agreed = old.bytesMax, old.agreed
			}
			if old != nil && old.c == c && old.answered && w.fetch.Idle && w.fetch.Request == old.fetch.Request && w.leader == old.leader {
				f.attach(c.tp, w) // the session has this request, and reports the partition when it changes
				c.resting.Store(true)
			} else {
				f.join(c.tp, w)
			}
		}
	}
	slices.SortFunc(f.answered, host.ComparePartitions)
	for _, tp := range f.answered {
		if w := f.wants[tp]; w != nil && w.answered {
			f.leave(tp)
		}
	}
	f.answered = f.answered[:0]
}

func (f *fetcher) markAnswered(w *want) {
	w.answered, f.answered = true, append(f.answered, w.c.tp)
}

func (f *fetcher) leave(tp types.TopicPartition) {
	f.detach(f.wants[tp])
	delete(f.wants, tp)
	f.session.Remove(tp)
}

// detach notes until when the session confirmed that the partition was unchanged. A consistent
// failover needs that time after the source has gone.
func (f *fetcher) detach(w *want) {
	confirmed := f.answeredTo.Load() // first, because a later response may report a change
	if w != nil && w.c.attached.Load() == f {
		if w.c.resting.Load() && confirmed > w.c.joined.Load() {
			w.c.sights.still(types.Millis(confirmed))
		}
		w.c.sighted.Store(int64(w.c.sightedAt()))
		w.c.resting.Store(false)
		w.c.lastRefresh.Store(nil) // a partition that is not fetching ignores refreshes
		w.c.attached.CompareAndSwap(f, nil)
	}
}

func (f *fetcher) join(tp types.TopicPartition, w *want) {
	cfg := f.link.Client.Config()
	w.bytesMax = cmp.Or(w.bytesMax, cfg.FetchMaxPartitionBytes)
	p := source.FetchPartition{
		TopicPartition: tp, TopicID: w.c.sourceTopicID(), Offset: w.fetch.Request.Offset,
		CurrentEpoch: w.fetch.Request.LeaderEpoch, LastEpoch: w.fetch.Request.LastEpoch, MaxBytes: w.bytesMax,
		OmitLastEpoch: w.leader != nil && w.leader.noEpochs.Load(),
	}
	if w.fetch.Peek {
		p.MaxBytes, f.peeking = peekBytes, append(f.peeking, w)
	}
	f.attach(tp, w)
	f.session.Set(p)
}

func (f *fetcher) attach(tp types.TopicPartition, w *want) {
	f.detach(f.wants[tp]) // keeps the time until which the previous request was confirmed
	f.wants[tp] = w
	w.c.joined.Store(int64(f.link.Node.Now()))
	w.c.attached.Store(f)
}

// round is one fetch and the work on its answer.
func (f *fetcher) round() {
	if !f.lanes.awaitThrottle(f.key.lane) {
		return
	}
	f.sent = f.link.Node.Now()
	a, err := f.session.Fetch(f.link.Ctx, f.limits())
	if f.idle = err == nil && !a.Withheld && len(a.Partitions) == 0; err != nil {
		f.failed(err)
		return
	}
	f.fails = 0
	f.lanes.observe(f.key.lane, a)
	if a.Withheld {
		a.Release()
		f.withheld(a.Throttle)
		return
	}
	if a.RecordBytes > 0 {
		f.quota.relax()
	}
	f.link.Health.OK(f.healthName())
	f.link.Throttle.Take(a.RecordBytes)
	f.deliver(a)
	if a.Throttle > 0 {
		host.Sleep(f.link.Ctx, min(a.Throttle, time.Minute))
	}
}

func (f *fetcher) limits() source.FetchLimits {
	cfg := f.link.Client.Config()
	lim := source.FetchLimits{MaxWait: cfg.FetchMaxWait, MinBytes: cfg.FetchMinBytes, MaxBytes: cfg.FetchMaxBytes}
	awaitsQuiet := f.key.lane != quietLane && f.lanes.quiet.Load() // they return only between two fetches
	if f.idle && lim.MinBytes <= 1 && !awaitsQuiet && !f.set.hooks.Transactional() {
		lim.MaxWait = idleWait(lim.MaxWait, len(f.wants), time.Duration(f.link.Settings().FetchIdleWaitMs)*time.Millisecond)
	}
	if rate := f.link.Throttle.Rate(); rate > 0 {
		lim.MaxBytes = int32(min(int64(lim.MaxBytes), max(rate/4, throttledBytesMin)))
	}
	f.lanes.limit(f.key.lane, &lim)
	if f.quota.maxBytes > 0 {
		lim.MaxBytes = min(lim.MaxBytes, f.quota.maxBytes)
	}
	if f.peeking = slices.DeleteFunc(f.peeking, func(w *want) bool { return f.wants[w.c.tp] != w }); len(f.peeking) > 0 {
		lim.MaxWait, lim.MinBytes = 0, 0
	}
	return lim
}

func (f *fetcher) healthName() string { return "fetch from broker " + strconv.Itoa(int(f.key.broker)) }

// failed tells every partition of the session that its fetch came to nothing.
// Each backs off on its own and asks for the source's leader again.
func (f *fetcher) failed(err error) {
	if f.link.Ctx.Err() != nil {
		return
	}
	f.fails++
	f.lanes.failed(f.key.lane)
	f.link.Health.Failed(f.healthName(), err)
	for _, tp := range host.InOrder(f.wants, host.Itself) {
		w := f.wants[tp]
		f.detach(w)
		w.c.Send(failure(w.fetch.Ticket, err))
		f.session.Remove(tp)
	}
	clear(f.wants)
	if !errors.Is(err, source.ErrUnreachable) {
		host.Sleep(f.link.Ctx, f.link.Backoff(f.fails))
	}
}

// deliver hands an answer's partitions to their shards, all at once.
func (f *fetcher) deliver(a *source.FetchAnswer) {
	received := f.link.Node.Now()
	var left atomic.Int64 // answers that aren't worked on, and one for this loop
	done := make(chan struct{})
	worked := func() {
		if left.Add(-1) == 0 {
			close(done)
		}
	}
	room := int64(f.limits().MaxBytes) - a.RecordBytes
	left.Add(1)
	for i := range a.Partitions {
		p := &a.Partitions[i]
		w := f.wants[p.TopicPartition]
		if w == nil || w.answered {
			continue
		}
		f.detach(w) // this response dates the partition only once its shard has applied it
		if f.tooLarge(w, p, room) {
			continue
		}
		f.markAnswered(w)
		if p.Code == 0 && p.Err == nil && p.Diverging == nil && w.c.fetcher.Load() == f { // a session that it has left may answer out of order
			w.c.sights.saw(f.sent, f.link.Node.Now(), p.HighWatermark)
		}
		a.Retain()
		left.Add(1)
		f.workers.run(w.c.part.Shard(), f.link.Go, func() {
			defer worked()
			defer a.Release()
			f.answer(w, p, a.Version)
		})
	}
	f.seenAt.Store(int64(received))
	f.answeredTo.Store(int64(f.sent))
	a.Release()
	worked()
	awaitShards(f.link.Ctx, done, left.Load)
}

// awaitShards waits until done, or until the shards got on with none of what is
// left for slowShard, or until their time for all of it is over.
func awaitShards(ctx context.Context, done <-chan struct{}, left func() int64) {
	ctx = context.WithoutCancel(ctx)
	before := left()
	for ticks := 1 + before/answersInSlow; ticks > 0; ticks-- {
		if ended, err := clock.Wait(ctx, slowShard, done); ended || err != nil {
			return
		}
		now := left()
		if now >= before {
			return
		}
		before = now
	}
}

// tooLarge raises the limit of a partition whose next batch doesn't fit into it,
// and reports whether the response is to be skipped. room is what the response had to spare.
func (f *fetcher) tooLarge(w *want, p *source.FetchedPartition, room int64) bool {
	if w.fetch.Peek {
		return false
	}
	size := p.Outgrows(w.bytesMax)
	if size == 0 {
		// Kafka sends nothing of an oversized batch unless it is the first in the response.
		if len(p.Records) == 0 && p.HighWatermark > p.Asked.Offset && room > int64(w.bytesMax) {
			w.bytesMax = int32(min(2*int64(w.bytesMax), room))
		}
		return false
	}
	w.bytesMax = size
	f.join(p.TopicPartition, w)
	return true
}

// answer turns one partition of an answer into the machine's event.
func (f *fetcher) answer(w *want, p *source.FetchedPartition, version int16) {
	c, t := w.c, w.fetch.Ticket
	reply := replica.Reply{To: w.fetch.Request, LogStart: p.LogStart, HighWatermark: p.HighWatermark}
	switch {
	case p.Err != nil:
		c.step(failure(t, p.Err), nil)
		return
	case p.Code == source.CodeOffsetOutOfRange:
		reply.Kind, reply.LogStart, reply.HighWatermark = replica.AnswerOutOfRange, types.NoOffset, types.NoOffset
	case p.Code == source.CodeFencedLeaderEpoch:
		reply.Kind = replica.AnswerFenced
	case p.Code == source.CodeUnknownLeaderEpoch:
		reply.Kind = replica.AnswerUnknownEpoch
	case p.Code != 0:
		c.step(c.rejected(t, p.Code), nil)
		return
	case p.Diverging != nil:
		reply.Kind = replica.AnswerDiverging
		reply.Diverging = replica.EpochEnd{Epoch: p.Diverging.Epoch, End: p.Diverging.End}
	}
	if !f.checkEpochs(w, p, version, &reply) {
		return
	}
	if f.set.isByName(version) {
		if err := c.confirmReply(f.link.Ctx, w, p, reply.Kind); err != nil {
			c.step(failure(t, err), nil)
			return
		}
	}
	ev, data := withRecords(w.fetch, reply, p.Records)
	if fetched, ok := ev.(core.Fetched); ok {
		fetched.Unchanged = p.Unchanged
		ev = fetched
		c.saw(reply.LogStart, reply.HighWatermark)
		if f.lanes.extra().backlog > 0 {
			c.route.observe(reply.To, data)
		}
	}
	c.step(ev, data)
}

// withRecords completes the event of a reply with the records that came along.
func withRecords(f core.Fetch, reply replica.Reply, records []byte) (core.Event, []byte) {
	ev := core.Fetched{Ticket: f.Ticket, SourceEnd: reply.HighWatermark}
	var data []byte
	if reply.Kind == replica.AnswerData && !f.Peek {
		var err error
		data, err = batch.Whole(records, func(h batch.Header) {
			reply.Batches = append(reply.Batches, replica.Batch{Base: h.BaseOffset, Next: h.NextOffset(), Epoch: h.PartitionLeaderEpoch})
		})
		if err != nil && len(reply.Batches) == 0 {
			return core.SourceFailed{Ticket: f.Ticket, Reason: core.CorruptSource, Detail: fmt.Sprintf("the batch at offset %d: %v", f.Request.Offset, err)}, nil
		}
		ev.Bytes = len(data)
	}
	ev.Reply = reply
	return ev, data
}

// checkEpochs completes a reply with an epochCheck. It returns false if the reply
// is void: the failure has been reported or the fetch is repeated.
func (f *fetcher) checkEpochs(w *want, p *source.FetchedPartition, version int16, reply *replica.Reply) bool {
	code, err := newEpochCheck(f.link.Client, w.leader, p, version).complete(f.link.Ctx, reply, w.agreed)
	switch {
	case errors.Is(err, errFetchWithoutEpoch):
		f.put(&want{c: w.c, seq: w.seq, fetch: w.fetch, leader: w.leader})
	case err != nil:
		w.c.step(failure(w.fetch.Ticket, err), nil)
	case code != 0:
		w.c.step(w.c.rejected(w.fetch.Ticket, code), nil)
	case reply.Kind == replica.AnswerData:
		if !w.agreed && version < divergenceVersion {
			w.agreed = true
		}
		if len(p.Converted) > 0 {
			w.leader.noEpochs.Store(true)
		}
	}
	return err == nil && code == 0
}
