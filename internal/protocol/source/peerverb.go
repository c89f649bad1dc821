package source

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"tidemark/internal/core/types"
)

// peerVerbConnections bounds the connections to one broker that PeerVerb opens as it needs them.
const peerVerbConnections = 8

// PeerVerb is Verb between the brokers of one cluster, on a connection that no other request is using.
// A broker serves a connection's requests in turn, so a long promotion would otherwise hold up
// transaction markers and the requests that the sender's own promotion needs.
func (c *Client) PeerVerb(ctx context.Context, broker types.BrokerID, verb string, body []byte, patience time.Duration) ([]byte, error) {
	n, release := c.peerVerbs.take(broker)
	defer release()
	cn, err := c.brokerConn(ctx, broker, purposePeerVerbs+purpose(n))
	refused := err != nil && !errors.Is(err, ErrTimeout)
	if refused && n > 0 { // the broker may have reached max.connections
		cn, err = c.brokerConn(ctx, broker, purposePeerVerbs)
	}
	if err != nil {
		return nil, err
	}
	return sendVerb(ctx, cn, verb, body, patience)
}

// verbLoad counts the requests in progress on each connection of PeerVerb.
type verbLoad struct {
	mu       sync.Mutex
	byBroker map[types.BrokerID][]int // guarded by mu
}

// take returns the first connection with the fewest requests.
func (l *verbLoad) take(broker types.BrokerID) (n int, release func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.byBroker == nil {
		l.byBroker = map[types.BrokerID][]int{}
	}
	if l.byBroker[broker] == nil {
		l.byBroker[broker] = make([]int, peerVerbConnections)
	}
	load := l.byBroker[broker]
	n = slices.Index(load, slices.Min(load))
	load[n]++
	return n, func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		load[n]--
	}
}
