package peer

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"tidemark/internal/broker/ids"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/testkit/mirrortest"
)

// loopback serves the requests to other brokers itself, with a limit on each message.
type loopback struct {
	*mirrortest.Node
	router *Router
	before func(verb string)
}

func (l *loopback) AskPeer(ctx context.Context, _ types.BrokerID, verb string, body []byte, _ time.Duration) ([]byte, error) {
	l.before(verb)
	response, err := l.router.Serve(ctx, verb, body)
	if size := max(len(body), len(response)); size > pageBytes*3/2 {
		return nil, fmt.Errorf("a message of %d bytes", size)
	}
	return response, err
}

func newLoopback(t *testing.T) *loopback {
	l := &loopback{Node: mirrortest.NewNode(t, 0), before: func(string) {}}
	l.router = NewRouter(mirrortest.NewEnv(t, host.Options{Node: l, IDs: ids.System}))
	l.router.Handle("echo", func(_ context.Context, p Request) ([]Outcome, error) { return []Outcome{{Detail: p.Mirror}}, nil })
	return l
}

func (l *loopback) echo(t *testing.T, size int) error {
	text := strings.Repeat("0123456789a", size/11)
	list, err := l.router.Ask(t.Context(), []types.BrokerID{2}, "echo", Request{Mirror: text}, time.Minute)
	if err == nil && (len(list) != 1 || list[0].Detail != text) {
		t.Errorf("%d bytes came back changed", size)
	}
	return err
}

func TestLargeBodiesTravelInPages(t *testing.T) {
	l := newLoopback(t)
	for _, size := range []int{100, 2*pageBytes + 100} {
		if err := l.echo(t, size); err != nil || len(l.router.held.bodies) > 0 {
			t.Errorf("%d bytes: %v, %d bodies are still held", size, err, len(l.router.held.bodies))
		}
	}
}

func TestLostBodyIsAnError(t *testing.T) {
	for _, lostAt := range []string{opPutPage, "echo", opGetPage} {
		l := newLoopback(t)
		l.before = func(verb string) {
			if verb == lostAt {
				clear(l.router.held.bodies)
			}
		}
		if err := l.echo(t, pageBytes+100); err == nil || !strings.Contains(err.Error(), "does not hold") {
			t.Errorf("lost before %s: %v", lostAt, err)
		}
	}
}
