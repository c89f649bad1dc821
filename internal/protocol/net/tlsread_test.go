package net

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"tidemark/internal/protocol/wire"
)

// writeInPieces sends b as TLS records of the sizes that next gives.
func writeInPieces(w io.Writer, b []byte, next func() int) error {
	for len(b) > 0 {
		n, err := w.Write(b[:min(next(), len(b))])
		if err != nil {
			return err
		}
		b = b[n:]
	}
	return nil
}

// scriptedSocket passes writes on until it is told to record them, and then returns reads from a script.
type scriptedSocket struct {
	net.Conn
	scripted bool
	stream   *bytes.Buffer
	segment  func() int
}

func (s *scriptedSocket) Write(b []byte) (int, error) {
	if s.scripted {
		return s.stream.Write(b)
	}
	return s.Conn.Write(b)
}

func (s *scriptedSocket) Read(b []byte) (int, error) {
	if s.scripted {
		return s.stream.Read(b[:min(len(b), s.segment())])
	}
	return s.Conn.Read(b)
}

// A wait for more than the request lacks would delay it, however records and TCP segments divide it.
func TestGatheringNeverWaitsBeyondTheRequest(t *testing.T) {
	cert, pool := selfSigned(t)
	s, _ := start(t, Options{Handler: handlerFunc(echo)}, Listener{})
	r, stream := rand.New(rand.NewPCG(1, 1)), new(bytes.Buffer)
	near, far := net.Pipe()
	defer near.Close()
	ends := [2]*scriptedSocket{{Conn: near, stream: stream}, {Conn: far, stream: stream, segment: func() int { return 1 + r.IntN(600) }}}
	client := tls.Client(ends[0], &tls.Config{RootCAs: pool, ServerName: "localhost"})
	secured := Listener{TLS: &tls.Config{Certificates: []tls.Certificate{cert}, SessionTicketsDisabled: true}}
	c := newConn(s, ends[1], secured, make(chan struct{}, 1))
	defer c.abort()
	var handshake sync.WaitGroup
	handshake.Go(func() { _ = client.Handshake() })
	if !c.handshake() {
		t.Fatal("no TLS connection")
	}
	handshake.Wait()
	ends[0].scripted, ends[1].scripted = true, true
	waits := 0
	c.nc.(batchingTLS).in.wait = func(n int, _ time.Duration) bool {
		if waits++; n > stream.Len() {
			t.Errorf("waiting for %d bytes, of which the client will send %d", n, stream.Len())
		}
		return false
	}
	for round := range 200 {
		size, before := 100+r.IntN(20_000), waits
		request := frame(wire.KeyProduce, 3, 1, bytes.Repeat([]byte{byte(round)}, size))
		if err := writeInPieces(client, request, func() int { return 1 + r.IntN([]int{200, 1500, 20_000}[round%3]) }); err != nil {
			t.Fatal(err)
		}
		got, err := c.receive()
		if err != nil || !bytes.Equal(got.frame.bytes, request[4:]) {
			t.Fatalf("request %d is not what was sent: %v", round, err)
		}
		got.releaseMemory()
		if len(request) < gatherFrom && waits > before {
			t.Errorf("a request of %d bytes waited", len(request))
		}
	}
	if waits == 0 {
		t.Error("small records were never left to collect")
	}
}

// tricklingSocket returns one tiny record for each read.
type tricklingSocket struct{ net.Conn }

func (tricklingSocket) Read(b []byte) (int, error) { return copy(b, []byte{23, 3, 3, 0, 1, 0}), nil }

func TestGatheringPausesOnlyIfManyWaitsTimeOut(t *testing.T) {
	const requests = 10_000
	for _, c := range []struct{ timeoutEvery, least, most int }{{1, 1, requests / 100}, {2, 1, requests / 50}, {10, requests, requests}} {
		waits := 0
		s := &gatheringSocket{Conn: tricklingSocket{}, drained: true, wait: func(int, time.Duration) bool {
			waits++
			return waits%c.timeoutEvery == 0
		}}
		for range requests {
			s.beginRequest(16 << 10)
			s.expect(8 << 10)
			if _, err := s.Read(make([]byte, 100)); err != nil {
				t.Fatal(err)
			}
		}
		if waits < c.least || waits > c.most {
			t.Errorf("with a timeout in every %d waits, %d of %d requests waited", c.timeoutEvery, waits, requests)
		}
	}
}

func TestRequestsInSmallTLSRecordsArrive(t *testing.T) {
	cert, pool := selfSigned(t)
	received := make(chan int32, 1)
	_, addr := start(t, Options{Handler: handlerFunc(func(ctx context.Context, r *wire.Request) (*wire.Response, error) {
		received <- r.CorrelationID
		return nil, nil
	})}, Listener{TLS: &tls.Config{Certificates: []tls.Certificate{cert}}})
	for _, noDelay := range []bool{true, false} {
		socket := dial(t, addr)
		if err := socket.SetNoDelay(noDelay); err != nil {
			t.Fatal(err)
		}
		client := tls.Client(socket, &tls.Config{RootCAs: pool, ServerName: "localhost"})
		// The small request after each large one finds the low-water mark reset.
		for i, size := range slices.Repeat([]int{16 << 10, 10}, 10) {
			if err := writeInPieces(client, frame(wire.KeyProduce, 3, int32(i), make([]byte, size)), func() int { return 100 }); err != nil {
				t.Fatal(err)
			}
			if got := <-received; got != int32(i) {
				t.Fatalf("request %d arrived in place of %d", got, i)
			}
		}
	}
}
