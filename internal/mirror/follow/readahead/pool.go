package readahead

import (
	"slices"
	"sync"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/protocol/source"
)

const (
	// idleTimeout is how long a stalled stream keeps its memory, and an unused pool its connections.
	idleTimeout = 5 * time.Second
	// failurePause is how long no stream is opened after a request failed.
	failurePause = 2 * time.Second
	// retryEvery is how often streams check for memory or throttle allowance freed by others.
	retryEvery = 25 * time.Millisecond
	// responseOverhead bounds the bytes of a one-partition response that are not records.
	responseOverhead = 1 << 10
	// usualBatchLimit is Kafka's default message.max.bytes.
	usualBatchLimit = 1<<20 + 12
)

// Options connect a pool to one source broker.
type Options struct {
	Source host.RangeSource
	Broker types.BrokerID
	// Budget is shared with the broker's fetch sessions.
	Budget *source.Budget
	// Connections returns how many connections may be used now; 0 ends all streams.
	Connections func() int
	// Throttled reports that a quota at the source asked for a pause.
	Throttled func(time.Duration)
}

// Pool shares connections and memory among the streams from one source broker.
type Pool struct {
	Options
	link *host.Link
	wake chan struct{}

	mu sync.Mutex
	// guards the following
	streams     []*Stream // the one that has waited longest for a connection is first
	busy        map[int]bool
	window      window
	pausedUntil time.Time
	running     bool
}

// NewPool returns a pool whose goroutines belong to link. None runs while it is unused.
func NewPool(link *host.Link, o Options) *Pool {
	return &Pool{Options: o, link: link, wake: make(chan struct{}, 1), busy: map[int]bool{}, window: window{initialConnections, initialRangeBytes}}
}

// Open starts reading a partition from the end of its last response toward the high watermark.
// It returns nil if the pool cannot take the partition now.
func (p *Pool) Open(partition source.FetchPartition, last Sample, highWatermark types.Offset) *Stream {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := clock.Now(p.link.Ctx)
	hasEpochs := partition.CurrentEpoch >= 0 && last.batches > 0 && last.End.Epoch >= 0
	if !hasEpochs || len(p.streams) >= p.Connections() || now.Before(p.pausedUntil) || 2*p.reservation(last.largest) > p.ceiling() {
		return nil
	}
	s := &Stream{pool: p, partition: partition, at: last.End, end: highWatermark, activeAt: now}
	s.density.observe(last)
	p.streams = append(p.streams, s)
	if !p.running {
		p.running = true
		p.link.Spawn(p.run)
	}
	return s
}

// ceiling is how full ranges may make the budget. The rest is left to live partitions.
func (p *Pool) ceiling() int64 { return p.Budget.Size() / 8 * 7 }

// reservation is the memory for a response of the expected size, or with one unexpectedly large batch.
func (p *Pool) reservation(expected int) int64 {
	return max(int64(expected), min(usualBatchLimit, p.Budget.Size()/16)) + responseOverhead
}

// rangeBytes is the most that one range may request now.
func (p *Pool) rangeBytes() int {
	cfg := p.link.Client.Config()
	share := max(p.Budget.Size()/16-responseOverhead, responseOverhead)
	limit := min(int64(p.window.bytes), int64(cfg.FetchMaxPartitionBytes), int64(cfg.FetchMaxBytes), share)
	if rate := p.link.Throttle.Rate(); rate > 0 {
		limit = min(limit, rate/4+1)
	}
	return int(limit)
}

func (p *Pool) signal() {
	clock.Signal(p.wake)
}

func (p *Pool) free(r *fetchRange) {
	r.response.Release()
	p.Budget.Unreserve(r.reserved)
	p.signal()
}

func (p *Pool) run() {
	for {
		wait := idleTimeout
		if p.schedule() {
			wait = retryEvery
		}
		woken, err := clock.Wait(p.link.Ctx, wait, p.wake)
		if err != nil {
			return
		}
		if !woken && wait == idleTimeout && p.stopIfUnused() {
			p.Source.CloseRanges(p.Broker)
			return
		}
	}
}

func (p *Pool) stopIfUnused() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = len(p.streams) > 0 || len(p.busy) > 0
	return !p.running
}

// schedule delivers what has arrived and gives free connections to the streams in turn. It
// reports whether any stream is open.
func (p *Pool) schedule() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	now, connections := clock.Now(p.link.Ctx), min(p.Connections(), p.window.connections)
	for _, s := range p.streams {
		s.draining = s.draining || connections == 0
		if s.serve(); s.isStalled(now) {
			s.close()
		}
	}
	p.streams = slices.DeleteFunc(p.streams, func(s *Stream) bool { return s.closed })
	for i := 0; i < len(p.streams) && len(p.busy) < connections; {
		s := p.streams[i]
		r := s.extend(p.rangeBytes(), p.ceiling()/int64(len(p.streams)))
		if r == nil {
			i++
			continue
		}
		p.streams = append(slices.Delete(p.streams, i, i+1), s)
		connection, paid := 0, s.cost(r)
		for p.busy[connection] {
			connection++
		}
		p.busy[connection] = true
		p.link.Go(func() { p.fetch(s, r, connection, paid) })
	}
	return len(p.streams) > 0
}

// fetch requests one range. paid is what the throttle was charged for it in advance.
func (p *Pool) fetch(s *Stream, r *fetchRange, connection int, paid int64) {
	partition := s.partition
	partition.Offset, partition.LastEpoch, partition.MaxBytes = r.from.Offset, r.from.Epoch, int32(r.maxBytes)
	high := Watermark{Sent: p.link.Node.Now()}
	response, err := p.Source.FetchRanges(p.link.Ctx, p.Broker, source.RangeRequest{
		Connection: connection, Partitions: []source.FetchPartition{partition}, MaxBytes: partition.MaxBytes, ResponseLimit: int(r.reserved),
	})
	high.Received = p.link.Node.Now()
	var sample Sample
	if err != nil {
		p.link.Logger.Debug("parallel fetch failed; continuing in a fetch session", "mirror", p.link.Name, "partition", partition.TopicPartition, "err", err)
		response = &source.FetchAnswer{Withheld: true}
	} else if !response.Withheld {
		sample = Measure(response.Partitions[0].Records)
	}
	p.link.Throttle.Take(response.RecordBytes - paid)

	p.mu.Lock()
	defer p.mu.Unlock()
	defer p.signal()
	delete(p.busy, connection)
	r.response, r.sample, r.arrived = response, sample, clock.Now(p.link.Ctx)
	s.activeAt = r.arrived
	switch {
	case err != nil:
		p.pausedUntil = s.activeAt.Add(failurePause)
		p.window.backOff()
	case response.Throttle > 0:
		p.Throttled(response.Throttle)
		p.window.backOff()
	default:
		p.window.observe(int(response.RecordBytes), response.Transfer, p.Connections())
	}
	if r.dropped {
		p.free(r)
	} else {
		s.arrived(r, high)
	}
}
