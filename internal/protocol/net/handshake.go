package net

import (
	"context"
	"net"
	"sync/atomic"
)

// pacedHandshake keeps the handshakes of a listener to half of the processors. Thousands of runnable
// handshakes would otherwise delay every request, and the renewal of the node's registration.
func (c *conn) pacedHandshake(ctx context.Context) error {
	socket := c.nc.(batchingTLS).paced
	socket.ctx = ctx
	socket.slots = c.handshakes
	err := c.tls.HandshakeContext(ctx)
	socket.yield()
	socket.ctx = nil
	return err
}

// pacedSocket holds a slot from the end of a read until the next read or write, which is when a handshake
// computes. A slow or silent client therefore holds none. Without ctx, it only passes calls on.
type pacedSocket struct {
	net.Conn
	ctx     context.Context
	slots   chan struct{}
	holding atomic.Bool // Close may write an alert from another goroutine
}

func (s *pacedSocket) Read(b []byte) (int, error) {
	s.yield()
	n, err := s.Conn.Read(b)
	if err != nil || s.ctx == nil {
		return n, err
	}
	select {
	case s.slots <- struct{}{}:
		s.holding.Store(true)
		return n, nil
	case <-s.ctx.Done():
		return 0, s.ctx.Err()
	}
}

func (s *pacedSocket) Write(b []byte) (int, error) {
	s.yield()
	return s.Conn.Write(b)
}

func (s *pacedSocket) yield() {
	held := s.holding.Swap(false)
	if held {
		<-s.slots
	}
}
