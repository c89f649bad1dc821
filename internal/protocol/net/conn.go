package net

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime/debug"
	"sync/atomic"
	"time"

	"tidemark/internal/protocol/wire"
)

// conn is one connection: a reader goroutine that receives requests, at most
// Options.Pipeline ahead, and a worker goroutine that handles them one at a
// time and writes the answers. So answers keep the order of requests
// (Invariant I-61), as Kafka's do. While the worker is idle, the reader handles Produce itself.
type conn struct {
	origin origin
	server *Server
	nc     net.Conn
	socket net.Conn // nc without TLS
	ip     string
	name   string // of the listener
	tls    *tls.Conn
	// handshakes has a token for each of the listener's TLS handshakes that is using a processor.
	handshakes chan struct{}
	// owner names the owner of a certificate; login is nil without SASL (login.go).
	owner     func(*x509.Certificate) string
	principal string
	login     *loginGate
	in        *bufio.Reader
	out       writer

	// ctx ends with the connection.
	ctx    context.Context
	cancel context.CancelFunc
	// polling also ends as soon as the client has left.
	polling     context.Context
	stopPolling context.CancelFunc
	// reading also ends when the connection drains.
	reading     context.Context
	stopReading context.CancelFunc

	// fromPeer belongs to the reader. It is set if the last request came from another broker.
	fromPeer bool
	// handling is the request that the handler has.
	handling *received
	// acknowledged is when the last Produce response was written.
	acknowledged time.Time
	// queue holds received requests; closed by the reader.
	queue chan *received
	// busy counts requests that are received and not yet answered.
	busy atomic.Int32
	// active is when the last request came or was answered, in ns since the server's clock began.
	active atomic.Int64
	// released wakes the reader when busy has fallen.
	released chan struct{}
	// closing is set before the worker becomes idle after a request that ends the connection.
	closing atomic.Bool
	// draining is set once no more requests are read.
	draining atomic.Bool
	shared   wire.Conn
}

// received is a request with what it holds of the server.
type received struct {
	req    *wire.Request
	frame  *frameBuffer
	budget *budget
	charge charge
	// isStep: it came before the log-in was done; the reader waits for its answer.
	isStep bool
}

var (
	errIdle = errors.New("idle")
	errLast = errors.New("the response closes the connection")
)

// smallRecordBytes is the size of a first TLS record below which a client is taken to write in pieces.
const smallRecordBytes = 1 << 10

// lastWait is how long a client may take to close a connection by itself after an answer that
// ends it. Java's (4.4) may forget an end that it meets in the same round as the answer.
const lastWait = time.Second

func newConn(s *Server, nc net.Conn, l Listener, handshakes chan struct{}) *conn {
	c := &conn{server: s, nc: nc, socket: nc, ip: ipOf(nc.RemoteAddr()), name: l.Name, owner: l.PrincipalOf,
		principal: anonymous, handshakes: handshakes, queue: make(chan *received, s.opts.Pipeline)}
	c.origin = origin{c.ip, l.Exempt}
	if l.Login != nil {
		c.login = newLoginGate(l.Login(l.TLS != nil))
	}
	if l.TLS != nil {
		secure := newBatchingTLS(nc, l.TLS)
		c.tls, c.nc = secure.Conn, secure
	}
	c.in = bufio.NewReaderSize(c.nc, 8<<10)
	c.out = newWriter(c.nc, s.opts.StallTimeout)
	c.ctx, c.cancel = context.WithCancel(s.ctx)
	c.polling, c.stopPolling = context.WithCancel(c.ctx)
	c.reading, c.stopReading = context.WithCancel(c.polling)
	c.released = make(chan struct{}, 1)
	c.active.Store(now())
	c.shared.Number = s.accepted.Add(1)
	c.shared.Retire = c.drain
	c.shared.ReleaseBody = func() { c.handling.releaseMemory() }
	return c
}

var began = time.Now()

func now() int64 { return int64(time.Since(began)) }

// drain ends the reading of new requests.
func (c *conn) drain() {
	c.draining.Store(true)
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	_ = c.nc.SetWriteDeadline(time.Now().Add(c.server.opts.StallTimeout))
	c.stopReading()
}

func (c *conn) isDraining() bool { return c.draining.Load() || c.server.draining.Load() }

// abort cuts the connection off.
func (c *conn) abort() {
	c.cancel()
	_ = c.nc.Close() // the connection is given up whatever Close says
}

func (c *conn) serve() {
	defer c.server.leave(c)
	defer c.abort()
	if !c.handshake() {
		return
	}
	read, ended := make(chan error, 1), make(chan struct{})
	go func() {
		defer close(ended)
		err := c.read()
		if err != nil && !c.isDraining() {
			c.clientLeft()
		}
		read <- err
		close(c.queue)
	}()
	err := c.work()
	if errors.Is(err, errLast) {
		limit := time.NewTimer(lastWait)
		defer limit.Stop()
		select {
		case <-ended:
		case <-limit.C:
		}
	}
	drained := c.isDraining()
	c.cancel()
	c.drain() // ends the reader
	for r := range c.queue {
		c.release(r)
	}
	if readErr := <-read; err == nil {
		err = readErr
	}
	if !drained {
		c.note(err)
	}
	if drained || !errors.Is(err, os.ErrDeadlineExceeded) && !errors.Is(err, errIdle) {
		c.linger()
	}
}

// leftTimeout is how long the requests of a client that has closed its connection may still take.
const leftTimeout = 5 * time.Second

// clientLeft ends the connection's long polls. Its other requests still take effect, because a client
// may commit offsets and close without waiting.
func (c *conn) clientLeft() {
	c.stopPolling()
	limit := time.AfterFunc(leftTimeout, c.cancel)
	context.AfterFunc(c.ctx, func() { limit.Stop() })
}

func (c *conn) handshake() bool {
	if c.tls == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(c.ctx, c.server.opts.StallTimeout)
	defer cancel()
	if err := c.pacedHandshake(ctx); err != nil {
		if ctx.Err() == nil && !c.nc.(batchingTLS).socket.received {
			return false // a load balancer's health check connects and closes
		}
		c.server.stats.Faulty.Add(1)
		if c.ctx.Err() == nil { // not ended by this side
			c.server.opts.Audit.HandshakeFailed(c.name, c.ip, err)
		}
		return false
	}
	if shown := c.tls.ConnectionState().PeerCertificates; len(shown) > 0 && c.owner != nil {
		c.principal = c.owner(shown[0])
	}
	return true
}

// note counts and logs why the connection ended.
func (c *conn) note(err error) {
	s := c.server
	switch {
	case err == nil, errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF):
		return
	case errors.Is(err, errIdle):
		s.stats.Idle.Add(1)
	case errors.Is(err, os.ErrDeadlineExceeded):
		s.stats.Stalled.Add(1)
	case errors.Is(err, wire.ErrFrameSize), errors.Is(err, wire.ErrMalformed), errors.Is(err, errLogin),
		errors.Is(err, wire.ErrUnknownAPI), errors.Is(err, wire.ErrUnknownVersion):
		s.stats.Faulty.Add(1)
	}
	s.opts.Logger.Debug("connection closed", "remote", c.nc.RemoteAddr(), "listener", c.name, "error", err)
}

// read receives requests until the connection ends or the server drains.
func (c *conn) read() error {
	for !c.isDraining() {
		r, err := c.receive()
		if err != nil {
			return err
		}
		isStep, raw := r.isStep, r.req.Key == wire.KeySaslHandshake && r.req.Version == 0
		if c.busy.Add(1) == 1 && r.req.Key == wire.KeyProduce && !c.closing.Load() {
			// The worker is idle, and waking it would cost more than a small append. Other
			// requests need the reader free, to end a long poll when the client leaves.
			err := c.answer(r)
			if c.releaseAndMute(r, err); err != nil {
				return err
			}
			continue
		}
		select {
		case c.queue <- r:
		case <-c.ctx.Done():
			c.release(r)
			return c.ctx.Err()
		}
		if err := c.login.awaitStep(c.ctx, isStep); err != nil {
			return err
		}
		if raw && isStep {
			err = c.rawLogin()
		} else if raw && c.login == nil {
			err = c.relayRawLogin()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// receive reads one request. It takes memory only after it has checked the frame's size.
func (c *conn) receive() (*received, error) {
	s := c.server
	head, err := c.prefix()
	if err != nil {
		return nil, err
	}
	isStep := c.login.isPending()
	p, err := wire.ParsePrefix(head, c.login.limits(s.limits, isStep))
	if err == nil && isStep {
		err = c.login.admit(p)
	}
	if err == nil && p.Cost() > readAheadBytes {
		err = c.awaitIdle()
	}
	if err != nil {
		return nil, err
	}
	r := &received{budget: s.budgets.of(p, c.fromPeer), isStep: isStep}
	if err := c.receiveFrame(p, r); err != nil {
		r.releaseMemory()
		return nil, err
	}
	r.req, err = wire.ParseRequest(r.frame.bytes)
	if err != nil && !(errors.Is(err, wire.ErrUnknownVersion) && r.req.Key == wire.KeyApiVersions) {
		if errors.Is(err, wire.ErrUnknownVersion) {
			s.opts.Audit.VersionRejected(c.name, c.ip, r.req.ClientID, err)
		}
		r.releaseMemory()
		return nil, err
	}
	c.fromPeer = s.opts.IsPeer != nil && s.opts.IsPeer(r.req.ClientID)
	c.describe(r.req)
	c.active.Store(now())
	s.stats.Requests.Add(1)
	s.stats.BytesIn.Add(int64(p.Size) + 4)
	return r, nil
}

func (c *conn) describe(r *wire.Request) {
	r.Listener, r.Principal, r.Conn = c.name, c.principal, &c.shared
	if c.login != nil {
		r.Login = c.login.login
		r.Principal = c.login.principal()
	}
	r.Remote, r.Local = c.nc.RemoteAddr(), c.nc.LocalAddr()
	r.Secure = c.tls != nil
}

// prefix waits for the first bytes of the next frame; they stay in the buffer.
func (c *conn) prefix() ([]byte, error) {
	idle := c.login.patience(c.server.opts)
	for {
		left := idle - time.Duration(now()-c.active.Load())
		if c.busy.Load() > 0 {
			left = idle
		}
		if left <= 0 {
			return nil, errIdle
		}
		if _, err := c.peek(1, left); err == nil {
			break
		} else if !errors.Is(err, os.ErrDeadlineExceeded) || c.isDraining() {
			return nil, err
		}
	}
	b, err := c.peek(wire.PrefixSize, c.server.opts.StallTimeout)
	if errors.Is(err, io.EOF) {
		// A client may leave without a word only between frames.
		return nil, fmt.Errorf("%w: frame header of %d bytes", io.ErrUnexpectedEOF, len(b))
	}
	return b, err
}

func (c *conn) peek(n int, wait time.Duration) ([]byte, error) {
	if c.in.Buffered() < n {
		if err := c.readBy(wait); err != nil {
			return nil, err
		}
	}
	return c.in.Peek(n)
}

// readBy sets the read deadline, unless the server drains: then the past one
// that drain has set must stay.
func (c *conn) readBy(wait time.Duration) error {
	if err := c.nc.SetReadDeadline(time.Now().Add(wait)); err != nil {
		return err
	}
	if c.isDraining() {
		c.drain()
	}
	return nil
}

// fill reads the rest of a frame into b. It fails if nothing arrives
// within the stall timeout.
func (c *conn) fill(b []byte) error {
	secure, isTLS := c.nc.(batchingTLS)
	if isTLS {
		if c.in.Buffered() < min(len(b), smallRecordBytes) {
			acknowledgeNow(secure.in.Conn)
		}
		secure.in.beginRequest(len(b))
		defer secure.in.expect(0)
	}
	for renewAt := int64(0); len(b) > 0; {
		if c.in.Buffered() == 0 && now() >= renewAt { // TLS returns one record at a time
			if err := c.readBy(c.server.opts.StallTimeout); err != nil {
				return err
			}
			renewAt = now() + int64(time.Millisecond)
		}
		if isTLS {
			secure.in.expect(len(b))
		}
		n, err := c.in.Read(b)
		b = b[n:]
		if err != nil && len(b) > 0 {
			if errors.Is(err, io.EOF) {
				return io.ErrUnexpectedEOF
			}
			return err
		}
	}
	return nil
}

// work handles queued requests in order until the queue ends or one closes the connection.
func (c *conn) work() error {
	for r := range c.queue {
		err := c.answer(r)
		c.closing.Store(err != nil || c.login != nil && c.login.login.Failed())
		c.releaseAndMute(r, err)
		if err == nil {
			err = c.login.stepDone(r.isStep)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *conn) answer(r *received) error {
	resp, err := c.handle(r)
	if err != nil || resp == nil {
		return err
	}
	defer resp.Done()
	if err := c.respond(r, resp); err != nil {
		return fmt.Errorf("write %s response: %w", r.req.Key, err)
	}
	c.server.stats.BytesOut.Add(resp.Size())
	if r.req.Key == wire.KeyProduce {
		c.acknowledged = time.Now()
	}
	if resp.EndsConnection() {
		return errLast
	}
	return nil
}

// handle calls the handler; its panic costs this connection, not the process.
func (c *conn) handle(r *received) (resp *wire.Response, err error) {
	req := r.req
	defer func() {
		if p := recover(); p != nil {
			c.server.stats.Panics.Add(1)
			c.server.opts.Logger.Error("handler panicked: this is a bug", "api", req.Key, "version", req.Version,
				"client", req.ClientID, "remote", req.Remote, "panic", p, "stack", string(debug.Stack()))
			resp, err = nil, fmt.Errorf("handler of %s panicked", req.Key)
		}
	}()
	if err := c.login.mayHandle(req.Key); err != nil {
		return nil, err
	}
	c.handling = r
	if isRebalance(req.Key) {
		// It can wait for minutes, for other members' requests. Its bytes become the group's state.
		r.charge.release()
	}
	ctx := c.ctx
	if isFetch(req.Key) || isRebalance(req.Key) {
		ctx = c.polling
	}
	return c.handleWithinBudget(ctx, req, r.budget)
}

func (c *conn) release(r *received) {
	r.releaseMemory()
	c.active.Store(now())
	c.busy.Add(-1)
	select {
	case c.released <- struct{}{}:
	default:
	}
}
