package net

import (
	"log/slog"
	"net"
	"sync"

	"tidemark/internal/storage/vfs"
)

var descriptorWarning rarely

// takeDescriptor counts an accepted connection against a share of the process's file
// descriptors. If the share is used up, it closes the connection.
func takeDescriptor(share *vfs.SocketShare, nc net.Conn, log *slog.Logger) bool {
	if share.Take() {
		return true
	}
	if descriptorWarning.due() {
		log.Warn("connection rejected: the remaining file descriptors are kept for logs and metadata; raise the limit (ulimit -n, LimitNOFILE)",
			"listener", nc.LocalAddr(), "connections", share.Limit())
	}
	_ = nc.Close() // nothing was sent yet
	return false
}

// LimitHTTP keeps a listener within the HTTP API's share of file descriptors.
func LimitHTTP(ln net.Listener, log *slog.Logger) net.Listener { return httpListener{ln, log} }

type httpListener struct {
	net.Listener
	log *slog.Logger
}

func (l httpListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if takeDescriptor(vfs.HTTPSockets, nc, l.log) {
			return &httpConn{Conn: nc}, nil
		}
	}
}

type httpConn struct {
	net.Conn
	once sync.Once
}

func (c *httpConn) Close() error {
	defer c.once.Do(vfs.HTTPSockets.Release)
	return c.Conn.Close()
}
