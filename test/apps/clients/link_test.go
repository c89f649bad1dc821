//go:build kafka

package clients

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
)

// link is the network between the clients and one Kafka broker. It passes bytes, so it also carries TLS.
type link struct {
	net.Listener
	// muted drops the broker's responses.
	muted *atomic.Bool
}

func startLink(t *testing.T, muted *atomic.Bool, broker string) *link {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	l := &link{listener, muted}
	var work sync.WaitGroup
	work.Go(func() {
		for client, err := l.Accept(); err == nil; client, err = l.Accept() {
			work.Go(func() { l.pass(client, broker) })
		}
	})
	t.Cleanup(func() { // the broker has ended by now, which ends the connections
		_ = l.Close()
		work.Wait()
	})
	return l
}

func (l *link) port() int { return l.Addr().(*net.TCPAddr).Port }

func (l *link) pass(client net.Conn, address string) {
	defer client.Close()
	broker, err := net.Dial("tcp", address)
	if err != nil {
		return
	}
	var requests sync.WaitGroup
	requests.Go(func() {
		_, _ = io.Copy(broker, client)
		_ = broker.Close()
	})
	_, _ = io.Copy(mutable{client, l.muted}, broker)
	_ = client.Close()
	requests.Wait()
}

type mutable struct {
	to    io.Writer
	muted *atomic.Bool
}

func (m mutable) Write(b []byte) (int, error) {
	if m.muted.Load() {
		return len(b), nil
	}
	return m.to.Write(b)
}
