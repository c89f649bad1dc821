package net

import (
	"crypto/tls"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
)

func TestAHealthCheckIsNoFailedHandshake(t *testing.T) {
	for sent, want := range map[string]int{"": 0, "\x16": 1, "GET / HTTP/1.0\r\n": 1} {
		s, _ := start(t, Options{Handler: handlerFunc(echo)}, Listener{})
		near, far := net.Pipe()
		c := newConn(s, near, Listener{TLS: &tls.Config{}}, make(chan struct{}, 1))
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

func TestHandshakesShareHalfOfTheProcessors(t *testing.T) {
	cert, pool := selfSigned(t)
	slots := max(1, runtime.GOMAXPROCS(0)/2)
	var computing atomic.Int32
	config := &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		n := computing.Add(1)
		defer computing.Add(-1)
		if int(n) > slots {
			t.Errorf("%d handshakes compute at once, want at most %d", n, slots)
		}
		for range 1000 {
			runtime.Gosched()
		}
		return &cert, nil
	}}
	s, addr := start(t, Options{Handler: handlerFunc(echo)}, Listener{TLS: config})
	for range 2 * slots { // these stop in the middle, and must hold no slot
		send(t, dial(t, addr), []byte{0x16})
	}
	var clients sync.WaitGroup
	for range 16 * slots {
		c := tls.Client(dial(t, addr), &tls.Config{RootCAs: pool, ServerName: "localhost"})
		clients.Go(func() {
			if err := c.Handshake(); err != nil {
				t.Error(err)
			}
		})
	}
	clients.Wait()
	if n := s.Stats().Faulty.Load(); n > 0 {
		t.Errorf("%d handshakes timed out first", n)
	}
}
