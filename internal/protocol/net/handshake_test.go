package net

import (
	"crypto/tls"
	"net"
	"testing"
)

func TestAHealthCheckIsNoFailedHandshake(t *testing.T) {
	for sent, want := range map[string]int{"": 0, "\x16": 1, "GET / HTTP/1.0\r\n": 1} {
		s, _ := start(t, Options{Handler: handlerFunc(echo)}, Listener{})
		near, far := net.Pipe()
		c := newConn(s, near, Listener{TLS: &tls.Config{}})
		go func() {
			_, _ = far.Write([]byte(sent))
			far.Close()
		}()
		succeeded := c.handshake()
		c.abort()
		if got := int(s.stats.Faulty.Load()); succeeded || got != want {
			t.Errorf("after %q: succeeded %t with %d failures, want %d", sent, succeeded, got, want)
		}
	}
}
