package redirect

import (
	"context"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/clients"
	"tidemark/internal/protocol/wire"
)

// Java's producer sends a new batch to a partition's new leader while earlier ones are still in flight to the old one.
// If Kafka does not know that producer, it accepts the new batch, and rejects the earlier ones until they expire. So
// Java must not learn the primary's addresses while it has a batch in flight to any node here. librdkafka and franz-go
// wait for the old leader's responses by themselves.
//
// No node can tell which connections belong to one client, so a client is sent away in two steps on one connection:
//
//  1. Its first Metadata response has this cluster's addresses and no leaders. That stops its writes, and it asks again.
//  2. Its next request proves that it has received that response. The response names the primary after drainTime.
//
// Meanwhile every node closes the connection of a batch that arrives, which puts all of them back in the client's queue.
const (
	// drainTime covers a batch that is still in transit, and a node that learns of the new primary later than this one.
	drainTime = time.Second
	// stoppedFor is how long a connection stays open after its first step. Java may take the second on another one, and
	// keep this one under the id of a broker of the primary. Each of its Metadata requests there stops its writes for a second.
	stoppedFor = time.Minute
	// lookupsBetweenSteps is how many requests for a coordinator or a producer id leave the connection open. More show
	// that the client has found the primary on another connection, and keeps this one under the id of a broker there.
	lookupsBetweenSteps = 3
)

// firstOwnID is the first id of this cluster's brokers in the first step. It differs from the ids of the primary's addresses.
const firstOwnID = firstPlaceholderID + 500_000_000

// renumberBrokers makes a client use new connections for its next Metadata requests. Java's consumer keeps sending to its
// old leaders while it is given none, and each such request closes its connection, which would undo the first step.
func renumberBrokers(out *kmsg.MetadataResponse) {
	for i := range out.Brokers {
		out.Brokers[i].NodeID = firstOwnID + int32(i)
	}
	out.ControllerID = firstOwnID
}

// stoppedClient is a connection that has had the first step.
type stoppedClient struct {
	// topics have had no leaders. Java keeps those of its other topics after it has asked only for a new one.
	topics  map[string]bool
	lookups int
}

// mayHaveBatches reports whether a request can be that of a Java producer, which always names its topics.
func mayHaveBatches(req *wire.Request, in *kmsg.MetadataRequest) bool {
	return len(in.Topics) > 0 && clients.Of(req).Client().IsJava()
}

// awaitBatches reports false for a connection's first step. In the second, it waits. ctx ends with the connection.
func (s *Service) awaitBatches(ctx context.Context, conn *wire.Conn, in *kmsg.MetadataRequest) (drained bool, err error) {
	if s.stopClient(ctx, conn, in) {
		return false, nil
	}
	// A response that ends the connection would leave the batches behind it in flight for another second.
	defer conn.Retire()
	return true, clock.Sleep(ctx, drainTime)
}

// stopClient records a connection's first step, and reports false if it has had one for all those topics.
func (s *Service) stopClient(ctx context.Context, conn *wire.Conn, in *kmsg.MetadataRequest) bool {
	topics := map[string]bool{}
	for _, t := range in.Topics {
		if t.Topic != nil {
			topics[*t.Topic] = true
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	earlier := s.stopped[conn]
	if earlier != nil && maps.Equal(earlier.topics, topics) {
		return false
	}
	if earlier == nil {
		open, cancel := clock.WithTimeout(ctx, stoppedFor)
		context.AfterFunc(open, func() {
			cancel()
			if former, _ := s.role(); former {
				conn.Retire()
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.stopped, conn)
		})
	}
	s.stopped[conn] = &stoppedClient{topics: topics}
	return true
}

// betweenSteps returns a response that keeps a connection open for its second step, or nil. A consumer looks for its
// coordinator first, and would never get beyond the first step if that closed the connection.
func (s *Service) betweenSteps(conn *wire.Conn, msg kmsg.Request) kmsg.Response {
	s.mu.Lock()
	defer s.mu.Unlock()
	client := s.stopped[conn]
	if client == nil || client.lookups == lookupsBetweenSteps {
		return nil
	}
	switch in := msg.(type) {
	case *kmsg.FindCoordinatorRequest:
		client.lookups++
		return coordinators(in, kmsg.MetadataResponseBroker{NodeID: -1, Port: -1}, wire.ErrCoordinatorNotAvailable)
	case *kmsg.InitProducerIDRequest:
		client.lookups++
		return elsewhere(in)
	}
	return nil
}
