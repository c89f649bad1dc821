package net

import (
	"crypto/tls"
	"net"
	"sync"
)

const tlsRecordBytes = 16 << 10

var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// batchingTLS sends all TLS records of a write in one system call; crypto/tls makes one for each.
// Only one goroutine may call Write.
type batchingTLS struct {
	*tls.Conn
	socket *heldSocket
	in     *gatheringSocket
	paced  *pacedSocket
}

func newBatchingTLS(nc net.Conn, config *tls.Config) batchingTLS {
	in := newGatheringSocket(nc)
	paced := &pacedSocket{Conn: in}
	socket := &heldSocket{Conn: paced}
	return batchingTLS{tls.Server(socket, config), socket, in, paced}
}

func (c batchingTLS) Write(b []byte) (int, error) {
	if len(b) <= tlsRecordBytes {
		return c.Conn.Write(b)
	}
	c.socket.hold()
	n, err := c.Conn.Write(b)
	if flushErr := c.socket.flush(); flushErr != nil {
		return 0, flushErr
	}
	return n, err
}

// Close interrupts a write in progress, as tls.Conn does.
func (c batchingTLS) Close() error {
	if !c.socket.mu.TryLock() {
		return c.socket.Close()
	}
	c.socket.mu.Unlock()
	return c.Conn.Close()
}

// heldSocket collects writes between hold and flush.
type heldSocket struct {
	net.Conn
	mu   sync.Mutex // the reading goroutine writes too: alerts and key updates
	held *[]byte
	// received is set by the reading goroutine once the client has sent anything.
	received bool
}

func (s *heldSocket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.received = s.received || n > 0
	return n, err
}

func (s *heldSocket) hold() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.held = recordBuffers.Get().(*[]byte)
}

func (s *heldSocket) Write(b []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.held == nil {
		return s.Conn.Write(b)
	}
	*s.held = append(*s.held, b...)
	return len(b), nil
}

func (s *heldSocket) flush() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, err := s.Conn.Write(*s.held)
	if err != nil {
		_ = s.Close() // a record may be torn, and crypto/tls does not know
	}
	*s.held = (*s.held)[:0]
	recordBuffers.Put(s.held)
	s.held = nil
	return err
}
