package source

import (
	"cmp"
	"context"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"tidemark/internal/core/types"
)

// Overlap makes the calls 0 to n-1, a limited number at a time, so that they share their round trips. After an error
// it begins no further call, and returns that error once the others have ended.
func Overlap(ctx context.Context, n, atOnce int, call func(i int) error) error {
	calls, running := errgroup.WithContext(ctx)
	calls.SetLimit(atOnce)
	for i := range n {
		calls.Go(func() error {
			if running.Err() != nil {
				return running.Err()
			}
			return call(i)
		})
	}
	return cmp.Or(calls.Wait(), ctx.Err())
}

// BrokersAtOnce is how many brokers are asked concurrently.
const BrokersAtOnce = 32

// AskBrokers asks brokers concurrently, each about its share of some partitions, and merges the results.
func AskBrokers[Q, A any](
	ctx context.Context, shares map[types.BrokerID]Q,
	ask func(context.Context, types.BrokerID, Q) (map[types.TopicPartition]A, error),
) (map[types.TopicPartition]A, error) {
	all := map[types.TopicPartition]A{}
	var mu sync.Mutex // guards all
	var requests errgroup.Group
	requests.SetLimit(BrokersAtOnce)
	for broker, share := range shares {
		requests.Go(func() error {
			found, err := ask(ctx, broker, share)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(all, found)
			return err
		})
	}
	return all, requests.Wait()
}

const (
	// groupConnections bounds the connections to each broker that EachGroup uses.
	groupConnections = 8
	// groupsPerConnection is how many groups make it worth opening another.
	groupsPerConnection = 8 * RequestsAtOnce
)

func connectionsFor(groups int) int { return min(groupConnections, 1+groups/groupsPerConnection) }

// CommitTime estimates how long EachGroup takes to commit the offsets of groups that are spread over some brokers.
func CommitTime(groups, brokers int, roundTrip, write time.Duration) time.Duration {
	each := max(write/time.Duration(max(1, brokers)), (roundTrip+write)/RequestsAtOnce)
	return roundTrip + time.Duration(groups/connectionsFor(groups))*each
}

// EachGroup is Overlap for requests that can name only one group. Kafka serves a connection's requests one at a time,
// and a commit waits for its replicas, so many groups are spread over several connections. Each call must use the
// Writer that it is given.
func (w Writer) EachGroup(ctx context.Context, groups int, call func(w Writer, i int) error) error {
	connections := connectionsFor(groups)
	return Overlap(ctx, groups, connections*RequestsAtOnce, func(i int) error {
		own := w
		if n := i % connections; n > 0 {
			own.via = purposeGroups + purpose(n)
		}
		return call(own, i)
	})
}

// sendInOrder sends requests on one connection without waiting for their responses. Kafka executes them in that order.
// It returns the first error, and a nil response for each request that has failed.
func (w Writer) sendInOrder(ctx context.Context, broker types.BrokerID, requests ...kmsg.Request) ([]kmsg.Response, error) {
	responses, failures := make([]kmsg.Response, len(requests)), make([]error, len(requests))
	err := w.withConn(ctx, broker, func(cn *conn) error {
		var work sync.WaitGroup
		for i, req := range requests {
			queued := make(chan struct{})
			notify := sync.OnceFunc(func() { close(queued) })
			work.Go(func() {
				defer notify()
				responses[i], failures[i] = w.sendOn(ctx, cn, queuedRequest{Request: req, notify: notify})
			})
			<-queued
		}
		work.Wait()
		return cmp.Or(failures...)
	})
	return responses, err
}

// queuedRequest reports when it has its place on a connection, which encodes and writes a request under one lock.
type queuedRequest struct {
	kmsg.Request
	notify func()
}

// AppendTo implements kmsg.Request.
func (r queuedRequest) AppendTo(b []byte) []byte {
	r.notify()
	return r.Request.AppendTo(b)
}
