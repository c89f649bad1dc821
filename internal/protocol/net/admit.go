package net

import (
	"cmp"
	"net"
	"sync/atomic"

	"tidemark/internal/base/assert"
	"tidemark/internal/storage/vfs"
)

// Stats are the server's counters; all may be read at any time.
type Stats struct {
	// Open is the number of connections that are open now.
	Open atomic.Int64
	// Accepted and Refused count connections: let in, and closed at once for a limit.
	Accepted, Refused atomic.Int64
	// Requests counts requests received whole, BytesIn their bytes, BytesOut
	// the bytes of answers written.
	Requests, BytesIn, BytesOut atomic.Int64
	// Faulty counts connections closed for what the client sent; Idle those
	// closed for silence; Stalled those closed in the middle of a frame or answer.
	Faulty, Idle, Stalled atomic.Int64
	// Panics counts panics of the handler, each a bug.
	Panics atomic.Int64
	// MemoryWaits counts requests that waited for room in the memory budget.
	MemoryWaits atomic.Int64
	// ResponsesLimited counts responses that found no room in the memory for responses.
	ResponsesLimited atomic.Int64
}

// admit counts c in, or says false if a limit is reached or the server stops.
func (s *Server) admit(c *conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.turnsAway {
		return false
	}
	if limit := s.reached(c.origin); limit != "" {
		s.stats.Refused.Add(1)
		if s.limitWarning.due() {
			s.opts.Logger.Warn("connection rejected: too many connections", "limit", limit, "listener", c.name,
				"remote", c.nc.RemoteAddr(), "open", len(s.conns), "from_address", s.perIP[c.origin])
		}
		return false
	}
	s.conns[c] = struct{}{}
	s.perIP[c.origin]++
	if !c.origin.exempt {
		s.limited++
	}
	s.stats.Accepted.Add(1)
	s.stats.Open.Add(1)
	return true
}

// origin is what the limit per address counts by.
type origin struct {
	ip     string
	exempt bool
}

// exemptDescriptors is the fraction of the sockets' file descriptors that is kept for an exempt listener.
const exemptDescriptors = 10

// reached names the limit that one more connection would exceed, or returns "".
func (s *Server) reached(from origin) string {
	perIP, overridden := s.connLimits.Overrides[from.ip]
	if !overridden {
		perIP = s.connLimits.PerIP
	}
	if perIP == 0 && s.connLimits.Overrides == nil {
		perIP = s.opts.MaxConnsPerIP
	}
	sockets := int(vfs.KafkaSockets.Limit())
	switch {
	case s.perIP[from] >= perIP:
		return "max.connections.per.ip"
	case from.exempt:
		return ""
	case s.limited >= cmp.Or(s.connLimits.Total, s.opts.MaxConns):
		return "max.connections"
	case s.hasExempt && s.limited >= sockets-sockets/exemptDescriptors:
		return "file descriptors (ulimit -n, LimitNOFILE)"
	}
	return ""
}

// LimitConnections replaces the limits of Options for new connections.
func (s *Server) LimitConnections(limits Limits) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connLimits = limits
}

func (s *Server) leave(c *conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, known := s.conns[c]
	assert.That(known && s.perIP[c.origin] > 0, "I-60: connection from %s counted out twice", c.ip)
	delete(s.conns, c)
	if s.perIP[c.origin]--; s.perIP[c.origin] == 0 {
		delete(s.perIP, c.origin)
	}
	if !c.origin.exempt {
		s.limited--
	}
	s.stats.Open.Add(-1)
}

func ipOf(a net.Addr) string {
	host, _, err := net.SplitHostPort(a.String())
	if err != nil {
		return a.String()
	}
	return host
}
