package net

import (
	"errors"
	"io"
	"os"
	"time"
)

// lingerTime is how long a client may keep sending after the server has ended its connection.
const lingerTime = time.Second

// linger ends the output, and discards the input until the client closes its side. Closing a socket with unread
// requests resets it, and a busy producer's next write would fail before it has read its acknowledgements.
func (c *conn) linger() {
	deadline := time.Now().Add(lingerTime)
	if c.server.draining.Load() {
		// An idle client does not notice the end, and would delay every shutdown.
		deadline = c.acknowledged.Add(lingerTime)
	}
	socket, ok := c.socket.(interface{ CloseWrite() error })
	if !ok {
		return
	}
	if c.tls != nil {
		_ = c.tls.CloseWrite()
	}
	_ = socket.CloseWrite() // on a broken connection, the read fails too
	// A concurrent drain moves the read deadline to the past.
	for time.Now().Before(deadline) {
		_ = c.socket.SetReadDeadline(deadline)
		_, err := io.Copy(io.Discard, c.socket)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return
		}
	}
}
