package net

import (
	"fmt"
	"net"
)

// port is a listener with its bound address. Its socket is nil while the server turns clients away.
type port struct {
	Listener
	socket net.Listener
}

// open binds a port and accepts its connections. The caller holds s.mu.
func (s *Server) open(p *port) error {
	bind := s.opts.Bind
	if bind == nil {
		bind = func(address string) (net.Listener, error) { return Bind(address, "--listen (key listeners)") }
	}
	socket, err := bind(p.Address)
	if err != nil {
		return fmt.Errorf("listener %s: %w", p.Name, err)
	}
	p.socket = socket
	p.Address = socket.Addr().String()
	l := p.Listener
	s.work.Go(func() { s.accept(socket, l) })
	return nil
}

// closePorts stops listening. The caller holds s.mu.
func (s *Server) closePorts() {
	for _, p := range s.ports {
		if p.socket != nil {
			_ = p.socket.Close() // can fail only if it is closed already
			p.socket = nil
		}
	}
}

// TurnAway ends all connections and stops listening, so that clients and balancers treat the broker as stopped.
// If it accepted connections and closed them, a TCP health check would pass, and franz-go would not try another broker.
func (s *Server) TurnAway() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turnsAway = true
	s.closePorts()
	for c := range s.conns {
		// Close would wait for a sendfile that hangs.
		if socket, ok := c.socket.(interface{ CloseWrite() error }); ok {
			_ = socket.CloseWrite() // it may have ended already
		}
		c.cancel()
	}
}

// Resume listens again after TurnAway, and does nothing otherwise. It fails if another process has taken a port.
func (s *Server) Resume() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.turnsAway = false
	for _, p := range s.ports {
		if p.socket != nil {
			continue
		}
		err := s.open(p)
		if err != nil {
			return err
		}
	}
	return nil
}
