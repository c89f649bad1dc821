package net

import (
	"bytes"
	"context"
	"net"
	"testing"
	"time"

	"tidemark/internal/protocol/wire"
	"tidemark/internal/testkit/await"
)

// A produced record is acknowledged when the replicas have fetched it: their
// fetches can't wait for the memory that produce requests hold until then.
func TestFetchesDoNotWaitForProduces(t *testing.T) {
	fetched := make(chan struct{})
	s, addr := start(t, Options{MemoryBytes: 1 << 20, Handler: handlerFunc(func(ctx context.Context, req *wire.Request) (*wire.Response, error) {
		switch req.Key {
		case wire.KeyFetch:
			close(fetched)
		case wire.KeyProduce:
			<-fetched
		}
		return echo(ctx, req)
	})}, Listener{})
	first, second, replica := dial(t, addr), dial(t, addr), dial(t, addr)
	send(t, first, frame(wire.KeyProduce, 3, 1, make([]byte, 1<<20)))
	await.True(t, "the memory to be taken", func() bool { return s.Stats().Requests.Load() == 1 })
	send(t, second, frame(wire.KeyProduce, 3, 2, make([]byte, 1<<20)))
	await.True(t, "another request to wait for it", func() bool { return s.Stats().MemoryWaits.Load() == 1 })
	send(t, replica, frame(wire.KeyFetch, 4, 3, nil))
	wantAnswer(t, replica, 3)
	wantAnswer(t, first, 1)
	wantAnswer(t, second, 2)
}

const testBudget = 4 << 20

// costing returns a request that is charged about that many bytes.
func costing(key wire.Key, correlation int32, cost int) []byte {
	version := int16(3)
	if key == wire.KeyFetch {
		version = 4
	}
	return frame(key, version, correlation, make([]byte, cost/int(wire.Prefix{Key: key, Size: 1}.Cost())))
}

func TestWaitingRequestsDelayNoOthers(t *testing.T) {
	const waits, passes = 1, 2
	all := func(key wire.Key) []byte { return costing(key, waits, testBudget) }
	for name, c := range map[string]struct {
		waiting  []byte
		other    wire.Key
		fromPeer bool
	}{
		"a write and a commit":     {waiting: all(wire.KeyProduce), other: wire.KeyOffsetCommit},
		"a fetch and ListOffsets":  {waiting: all(wire.KeyFetch), other: wire.KeyListOffsets},
		"a consumer and a replica": {waiting: all(wire.KeyFetch), other: wire.KeyFetch, fromPeer: true},
		"two members that join":    {waiting: all(wire.KeyJoinGroup), other: wire.KeyJoinGroup},
		"SyncGroup and Metadata":   {waiting: all(wire.KeySyncGroup), other: wire.KeyMetadata},
		"a write behind a request that waits": {
			waiting: append(heartbeat(waits), all(wire.KeyProduce)[:100]...), other: wire.KeyProduce,
		},
	} {
		t.Run(name, func(t *testing.T) {
			entered := make(chan struct{})
			handler := handlerFunc(func(ctx context.Context, req *wire.Request) (*wire.Response, error) {
				if req.CorrelationID == waits {
					close(entered)
					<-t.Context().Done()
				}
				return echo(ctx, req)
			})
			o := Options{
				MemoryBytes: testBudget, StallTimeout: time.Hour, Handler: handler,
				IsPeer: func(string) bool { return c.fromPeer },
			}
			_, addr := start(t, o, Listener{})
			send(t, dial(t, addr), c.waiting)
			<-entered
			other := dial(t, addr)
			send(t, other, heartbeat(0)) // a peer is known from its second request on
			wantAnswer(t, other, 0)
			send(t, other, costing(c.other, passes, testBudget/2))
			wantAnswer(t, other, passes)
		})
	}
}

func TestARequestOvertakesSlowSenders(t *testing.T) {
	const reserved, waiting = 20, 10
	body := append(make([]byte, 16), pattern(testBudget/reserved-100)...)
	request := frame(wire.KeyProduce, 3, 1, body)
	handler := handlerFunc(func(ctx context.Context, req *wire.Request) (*wire.Response, error) {
		if !bytes.Equal(req.Body, body) {
			t.Error("the request has changed")
		}
		return echo(ctx, req)
	})
	s, addr := start(t, Options{MemoryBytes: testBudget, StallTimeout: time.Hour, Handler: handler}, Listener{})
	const begun = 10_000
	var slow []net.Conn
	for i := range reserved + waiting {
		slow = append(slow, dial(t, addr))
		send(t, slow[i], request[:begun])
	}
	await.True(t, "slow senders to wait", func() bool { return s.Stats().MemoryWaits.Load() == waiting })
	fast := dial(t, addr)
	send(t, fast, request)
	wantAnswer(t, fast, 1)
	for _, c := range slow {
		go func() { _, _ = c.Write(request[begun:]) }()
	}
	for _, c := range slow {
		wantAnswer(t, c, 1)
	}
	b := s.budgets.produce
	if !b.reserved.TryAcquire(testBudget) || !b.overtaking.TryAcquire(testBudget/2) {
		t.Error("memory was not returned")
	}
}

func TestUnreadResponsesDelayNoOthers(t *testing.T) {
	records := pattern(16 << 20)
	piece := wire.Piece{File: memFile{bytes.NewReader(records)}, Len: int64(len(records))}
	_, want := framed(piece)
	handler := handlerFunc(func(context.Context, *wire.Request) (*wire.Response, error) {
		return wire.NewResponse(wire.Piece{Mem: want[:4]}, piece), nil
	})
	s, addr := start(t, Options{MemoryBytes: testBudget, StallTimeout: time.Hour, Handler: handler}, Listener{})
	for range testBudget / 2 / (2 * copyBufferSize) {
		send(t, dial(t, addr), costing(wire.KeyFetch, 1, testBudget))
	}
	await.True(t, "responses to use up their memory", func() bool { return s.Stats().ResponsesLimited.Load() == 1 })
	reader := dial(t, addr)
	send(t, reader, costing(wire.KeyFetch, 1, testBudget))
	_, got, err := receive(reader)
	if err != nil || !bytes.Equal(got, want[8:]) {
		t.Errorf("got %d bytes, %v", len(got), err)
	}
}
