package source

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/core/types"
	"tidemark/internal/storage/batch"
)

const (
	// streamRequests and streamBytes bound what a Stream has in flight. It keeps none of those bytes in memory.
	streamRequests = 256
	streamBytes    = 16 << 20
	// streamGrace is how long a canceled Stream waits for its responses, so that the next writer finds a final log.
	streamGrace = 3 * time.Second
)

// Stream writes to one partition without waiting for each response. Between two calls of Wait it uses one
// connection, whose requests Kafka executes in order. The first error ends it. The last call must be Wait.
type Stream struct {
	// Stored is the base offset of the newest acknowledged batch.
	Stored types.Offset

	w      Writer
	ctx    context.Context
	leader types.BrokerID
	tp     types.TopicPartition

	cn        *conn
	stopGrace func() bool
	pending   []streamed
	bytes     int
	// window grows with each response, and starts over under a quota, which delays all that is in flight.
	window int
	// endsUnacknowledged is set while no response will tell the outcome of the last write.
	endsUnacknowledged bool
	err                error
}

// streamed is a request whose response has not been checked.
type streamed struct {
	*call
	response kmsg.Response
	at       types.Offset
	bytes    int
}

// Stream returns a stream to a partition's leader. It connects at its first write.
func (w Writer) Stream(ctx context.Context, leader types.BrokerID, tp types.TopicPartition) *Stream {
	return &Stream{w: w, ctx: ctx, leader: leader, tp: tp, window: 8}
}

// Produce sends a batch that must be stored at an offset. With types.NoOffset it uses acks=0: Kafka then sends
// no response, and closes the connection if it rejects the batch.
func (s *Stream) Produce(transactionalID string, raw []byte, at types.Offset) error {
	req := s.w.produceRequest(s.tp, transactionalID, raw)
	if at != types.NoOffset {
		return s.send(req, at, len(raw))
	}
	req.Acks = 0
	if s.prepare(req) {
		s.endsUnacknowledged = true
		s.cn.mu.Lock()
		defer s.cn.mu.Unlock()
		s.err = s.cn.writeLocked(&call{key: req.Key(), version: req.Version}, req, s.w.cfg.RequestTimeout)
	}
	return s.err
}

// AppendMarker sends a transaction marker.
func (s *Stream) AppendMarker(m batch.Marker) error {
	return s.send(markersRequest(s.tp, []batch.Marker{m}), types.NoOffset, 0)
}

// Wait reads all outstanding responses, and returns the stream's error.
func (s *Stream) Wait() error {
	for len(s.pending) > 0 {
		s.receive()
	}
	if s.cn != nil {
		if s.endsUnacknowledged {
			s.cn.writes.lose(recordWrite, true)
		}
		inGrace := !s.stopGrace()
		if inGrace || s.err != nil {
			s.cn.retire()
		}
		s.cn, s.endsUnacknowledged = nil, false
	}
	return s.err
}

// prepare connects and sets a request's version. It reports whether the request may be sent.
func (s *Stream) prepare(req kmsg.Request) bool {
	s.err = cmp.Or(s.err, s.ctx.Err())
	if s.err == nil && s.cn == nil {
		s.err = s.connect()
	}
	if s.err == nil {
		var version int16
		version, s.err = writerVersion(s.cn, kmsg.Key(req.Key()))
		req.SetVersion(version)
	}
	return s.err == nil
}

func (s *Stream) connect() error {
	cn, err := s.w.brokerConn(s.ctx, s.leader, purposeRequests)
	if err != nil {
		return err
	}
	s.cn = cn
	s.stopGrace = context.AfterFunc(s.ctx, func() {
		select {
		case <-time.After(streamGrace):
			_ = cn.nc.Close() // also ends a blocked write
		case <-cn.ctx.Done():
		}
	})
	return nil
}

func (s *Stream) send(req kmsg.Request, at types.Offset, bytes int) error {
	for len(s.pending) > 0 && (s.isFull() || s.pending[0].isAnswered()) {
		s.receive()
	}
	if !s.prepare(req) {
		return s.err
	}
	k := &call{key: req.Key(), version: req.GetVersion(), tagged: req.IsFlexible(), bytesMax: controlBytesMax,
		done: make(chan struct{})}
	s.err = s.cn.send(k, req, s.w.cfg.RequestTimeout)
	if s.err == nil {
		s.pending = append(s.pending, streamed{k, req.ResponseKind(), at, bytes})
		s.bytes += bytes
		s.endsUnacknowledged = false
	}
	return s.err
}

func (s *Stream) isFull() bool { return len(s.pending) >= s.window || s.bytes >= streamBytes }

// receive checks the oldest response. Kafka's own rejection takes precedence over the closed connection that follows it.
func (s *Stream) receive() {
	r := s.pending[0]
	s.pending, s.bytes = s.pending[1:], s.bytes-r.bytes
	err := s.check(r)
	if s.err == nil || CodeOf(s.err) == CodeNone && CodeOf(err) != CodeNone {
		s.err = err
	}
}

func (s *Stream) check(r streamed) error {
	if err := s.cn.await(context.Background(), r.call, time.Now().Add(s.w.cfg.RequestTimeout)); err != nil {
		return err
	}
	if r.err != nil {
		return r.err
	}
	if err := r.response.ReadFrom(r.answer.bytes[r.headerSize:]); err != nil {
		return protocolError(s.cn.address, r.op(), "cannot decode the response: %v", err)
	}
	s.window = min(s.window+1, streamRequests)
	resp, isProduce := r.response.(*kmsg.ProduceResponse)
	if !isProduce {
		return markersError(r.response.(*kmsg.WriteTxnMarkersResponse))
	}
	if resp.ThrottleMillis > 0 {
		s.window = 1
		s.w.awaitThrottle(s.ctx, s.cn, resp)
	}
	base, err := baseOffset(resp)
	if err != nil {
		return err
	}
	if base != r.at {
		return fmt.Errorf("a batch was stored at offset %d instead of %d", base, r.at)
	}
	s.Stored = base
	return nil
}
