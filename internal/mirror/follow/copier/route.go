package copier

import (
	"sync"

	core "tidemark/internal/core/mirror"
	"tidemark/internal/core/replica"
	"tidemark/internal/mirror/follow/readahead"
	"tidemark/internal/protocol/source"
)

const (
	// backlogBytes is the lag, or response size, from which a partition would delay live ones.
	backlogBytes = 256 << 10
	// assumedRecordBytes estimates the lag of a partition that has copied nothing yet.
	assumedRecordBytes = 1 << 10
)

// route is how a copier's fetches reach the source: in a session or through a read-ahead stream.
type route struct {
	mu sync.Mutex
	// guards the following
	seq     uint64 // of the newest step that fetched or stopped
	lagging bool
	stream  *readahead.Stream
	// generation is the replication session that stream and sample belong to.
	generation uint64
	// sample and lastBytes describe the last response in a fetch session.
	sample    readahead.Sample
	lastBytes int64
	// quietAt is the request with which the partition last moved to quietLane.
	quietAt replica.Request
}

func (r *route) closeStream() {
	if r.stream != nil {
		r.stream.Close()
	}
	r.stream, r.sample = nil, readahead.Sample{}
}

// observe records a session's response, before the copier appends it.
func (r *route) observe(to replica.Request, records []byte) {
	sample := readahead.Measure(records)
	r.mu.Lock()
	defer r.mu.Unlock()
	if to.Generation == r.generation {
		r.sample, r.lastBytes = sample, int64(len(records))
	}
}

// fetch routes a copier's fetch to its source leader.
func (set *Set) fetch(c *Copier, e core.Fetch, seq uint64) {
	leader := c.leader.Load()
	if leader == nil || set.link.Client == nil {
		c.Send(core.SourceFailed{Ticket: e.Ticket, Reason: core.SourceLeaderMoved, Detail: "the source's leader is not known"})
		return
	}
	r := &c.route
	r.mu.Lock()
	defer r.mu.Unlock()
	if seq < r.seq {
		return
	}
	if e.Peek || e.Request.Generation != r.generation {
		r.closeStream()
	}
	r.seq, r.generation = seq, e.Request.Generation
	w := &want{c: c, seq: seq, fetch: e, leader: leader}
	if l := set.lanesTo(leader.broker); l.extra().backlog > 0 {
		c.classify(l, w)
	}
	if r.stream == nil {
		set.joinSession(w)
		return
	}
	if f := c.fetcher.Swap(nil); f != nil {
		f.put(&want{c: c, seq: seq, remove: true})
	}
	r.stream.Read(positionOf(e.Request), func(chunk *readahead.Chunk) { c.takeChunk(w, chunk) })
}

func positionOf(q replica.Request) readahead.Position {
	return readahead.Position{Offset: q.Offset, Epoch: q.LastEpoch}
}

// classify decides whether the partition is lagging, and opens a stream if it is still far behind
// after appending a session's response. The caller holds the route's mutex.
func (c *Copier) classify(l *lanes, w *want) {
	r, q, status := &c.route, w.fetch.Request, c.status.Load()
	if status == nil {
		return
	}
	lag, threshold := status.Lag.Bytes, int64(min(backlogBytes, c.link.Client.Config().FetchMaxPartitionBytes))
	if lag == 0 { // status.Lag is empty until the first response after an adoption
		lag = min(max(int64(status.Facts.End-q.Offset), 0), backlogBytes) * assumedRecordBytes
	}
	load := lag + r.lastBytes
	if r.lagging = load >= threshold || r.lagging && load > threshold/8; r.lagging {
		l.noteBacklog()
	}
	if r.stream == nil && lag >= threshold && r.sample.End == positionOf(q) && !w.leader.noEpochs.Load() && q.Offset >= w.leader.localStart {
		partition := source.FetchPartition{TopicPartition: c.tp, TopicID: w.leader.topic, CurrentEpoch: q.LeaderEpoch}
		r.stream = l.ranges.Open(partition, r.sample, status.Facts.End)
	}
}

// takeChunk passes a stream's batches to the state machine, which validates them like any
// response. If the stream has ended, the fetch is repeated in a session.
func (c *Copier) takeChunk(w *want, chunk *readahead.Chunk) {
	if chunk != nil && c.set.isByName(chunk.Version) {
		if err := c.confirmChunk(c.link.Ctx, w, chunk); err != nil {
			c.step(failure(w.fetch.Ticket, err), nil)
			return
		}
	}
	r := &c.route
	r.mu.Lock()
	current := r.seq == w.seq
	switch {
	case !current:
	case chunk == nil:
		r.closeStream()
		c.set.joinSession(w)
	default:
		c.sights.saw(chunk.High.Sent, chunk.High.Received, chunk.High.Offset)
		c.saw(chunk.LogStart, chunk.High.Offset)
	}
	r.mu.Unlock()
	if !current || chunk == nil {
		return
	}
	ev, data := withRecords(w.fetch, replica.Reply{To: w.fetch.Request, LogStart: chunk.LogStart, HighWatermark: chunk.High.Offset}, chunk.Records)
	if fetched, ok := ev.(core.Fetched); ok {
		fetched.Age = max(c.now()-chunk.High.Received, 0)
		ev = fetched
	}
	c.step(ev, data)
}

// joinSession hands a fetch to a fetcher. The caller holds the route's mutex.
func (set *Set) joinSession(w *want) {
	c := w.c
	key := fetcherKey{w.leader.broker, c.lane(w.leader, w.fetch.Request.Offset)}
	if w.staysQuiet() {
		key.lane = quietLane
	}
	for {
		f := set.fetcher(key)
		if f == nil {
			return // the mirror is closing
		}
		if old := c.fetcher.Swap(f); old != nil && old != f {
			old.put(&want{c: c, seq: w.seq, remove: true})
		}
		if f.put(w) {
			return
		}
	}
}

// stopFetching takes the copier out of its session or stream.
func (set *Set) stopFetching(c *Copier, seq uint64) {
	r := &c.route
	r.mu.Lock()
	defer r.mu.Unlock()
	if seq >= r.seq {
		r.seq = seq
		r.closeStream()
	}
	if f := c.fetcher.Load(); f != nil {
		f.put(&want{c: c, seq: seq, remove: true})
	}
}
