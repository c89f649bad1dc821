package tokafka

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
)

// network connects listeners and clients in memory, so that a synctest bubble's time can pass while they wait.
type network struct {
	mu        sync.Mutex
	listeners map[string]*listener
	silent    sync.Map // from an address to the context during which its data is held back
	// window, unless it is 0, limits the bytes that are on their way from a client at any time, as a receive buffer does.
	window atomic.Int64
}

// silence holds back the data of an address's connections until end is called or the test ends.
func (n *network) silence(t *testing.T, address string) (end func()) {
	ctx, end := context.WithCancel(t.Context())
	n.silent.Store(address, ctx)
	return end
}

func (n *network) awaitSound(address string) {
	if ctx, found := n.silent.Load(address); found {
		<-ctx.(context.Context).Done()
	}
}

type listener struct {
	address net.Addr
	conns   chan net.Conn
	closed  chan struct{}
	close   func()
}

func tcpAddress(address string) net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address))
}

func (n *network) listen(address string) (net.Listener, error) {
	l := &listener{address: tcpAddress(address), conns: make(chan net.Conn), closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() { close(l.closed) })
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address] = l
	return l, nil
}

func (l *listener) Addr() net.Addr { return l.address }

func (l *listener) Close() error {
	l.close()
	return nil
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// conn is a pipe's end with the address that a broker expects of a client.
type conn struct{ net.Conn }

func (conn) RemoteAddr() net.Addr { return tcpAddress("127.0.0.1:1") }

// dial connects to a listener. Data takes delay to arrive, in each direction.
func (n *network) dial(ctx context.Context, address string, delay time.Duration) (net.Conn, error) {
	n.mu.Lock()
	l := n.listeners[address]
	n.mu.Unlock()
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	client, near := net.Pipe()
	server, far := net.Pipe()
	select {
	case l.conns <- conn{server}:
	case <-l.closed:
		return nil, syscall.ECONNREFUSED
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	go carry(far, near, delay, func(bytes int) {
		n.awaitSound(address)
		if window := n.window.Load(); window > 0 {
			time.Sleep(delay * time.Duration(bytes) / time.Duration(window))
		}
	})
	go carry(near, far, delay, func(int) { n.awaitSound(address) })
	return client, nil
}

// carry moves one direction's data. Like a socket, it lets the sender get ahead of the receiver.
func carry(to, from net.Conn, delay time.Duration, hold func(bytes int)) {
	type packet struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan packet, 1024)
	defer close(inFlight)
	go func() {
		defer to.Close()
		for p := range inFlight {
			time.Sleep(time.Until(p.due))
			hold(len(p.data))
			_, _ = to.Write(p.data) // the other direction passes a close on
		}
	}()
	for buffer := make([]byte, 16<<10); ; {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		inFlight <- packet{bytes.Clone(buffer[:n]), time.Now().Add(delay)}
	}
}
