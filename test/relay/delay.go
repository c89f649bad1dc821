package relay

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// Delay forwards TCP connections with added latency. It acknowledges data at once, so unlike
// a real link it does not limit a connection to one TCP window per round trip.
type Delay struct {
	listener  net.Listener
	roundTrip atomic.Int64
	open      atomic.Int64
}

// StartDelay forwards a loopback port to target until the test ends.
func StartDelay(t testing.TB, target string) *Delay {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	d, ctx := &Delay{listener: l}, t.Context()
	var work sync.WaitGroup
	work.Go(func() {
		for {
			client, err := l.Accept()
			if err != nil {
				return
			}
			work.Go(func() { d.serve(ctx, client, target) })
		}
	})
	t.Cleanup(func() {
		_ = l.Close()
		work.Wait()
	})
	return d
}

// Addr is the address that clients connect to.
func (d *Delay) Addr() *net.TCPAddr { return d.listener.Addr().(*net.TCPAddr) }

// SetRoundTrip delays each direction by half of roundTrip.
func (d *Delay) SetRoundTrip(roundTrip time.Duration) { d.roundTrip.Store(int64(roundTrip)) }

// Connections counts the open connections.
func (d *Delay) Connections() int { return int(d.open.Load()) }

func (d *Delay) serve(ctx context.Context, client net.Conn, target string) {
	d.open.Add(1)
	defer d.open.Add(-1)
	defer client.Close()
	server, err := net.Dial("tcp", target)
	if err != nil {
		return
	}
	defer context.AfterFunc(ctx, func() { _, _ = client.Close(), server.Close() })()
	var work sync.WaitGroup
	work.Go(func() { d.forward(server, client) })
	d.forward(client, server)
	work.Wait()
}

type delayBuffer [256 << 10]byte

var delayBuffers = sync.Pool{New: func() any { return new(delayBuffer) }}

// forward copies until from ends, then closes to.
func (d *Delay) forward(to, from net.Conn) {
	type segment struct {
		buf  *delayBuffer
		size int
		due  time.Time
	}
	queue := make(chan segment, 1024)
	go func() {
		defer close(queue)
		for {
			buf := delayBuffers.Get().(*delayBuffer)
			n, err := from.Read(buf[:])
			if err != nil {
				return
			}
			queue <- segment{buf, n, time.Now().Add(time.Duration(d.roundTrip.Load() / 2))}
		}
	}()
	for s := range queue {
		time.Sleep(time.Until(s.due))
		if _, err := to.Write(s.buf[:s.size]); err != nil {
			_ = from.Close()
		}
		delayBuffers.Put(s.buf)
	}
	_ = to.Close()
}
