package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"tidemark/internal/base/keepalive"
	"tidemark/internal/broker/follow"
	"tidemark/internal/broker/listeners"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
)

// peers is this node as its fetchers see it.
type peers struct{ *Broker }

var _ follow.Node = peers{}

// BrokerEpoch implements follow.Node. Before this process has registered there is
// none: a registration that the image may still show was an earlier process's (KIP-903).
func (n peers) BrokerEpoch() (types.BrokerEpoch, bool) {
	if !n.session.HasRegistered() {
		return types.NoBrokerEpoch, false
	}
	return n.Broker.BrokerEpoch()
}

// Peer implements follow.Node.
func (n peers) Peer(id types.BrokerID) (source.Broker, bool) {
	e, ok := n.Image().Broker(id)
	if !ok {
		return source.Broker{}, false
	}
	for _, at := range e.Record.Endpoints {
		if at.Listener == n.interBroker {
			return source.Broker{ID: id, Host: at.Host, Port: at.Port, Rack: e.Record.Rack}, true
		}
	}
	return source.Broker{}, false
}

// WhileRegistered implements follow.Node and console.Node.
func (b *Broker) WhileRegistered(ctx context.Context, id types.BrokerID) (_ context.Context, release func()) {
	return b.session.WhileRegistered(ctx, id)
}

// askPeer sends a request over the inter-broker listener, and waits only while the other broker is registered.
func askPeer[T any](
	ctx context.Context, b *Broker, id types.BrokerID, send func(context.Context, *source.Client) (T, error),
) (none T, _ error) {
	peer, ok := peers{b}.Peer(id)
	if !ok || b.peerClient == nil {
		return none, fmt.Errorf("broker %d is not registered on the inter-broker listener", id)
	}
	b.peerClient.SetBroker(peer)
	return awaitPeer(ctx, b, id, func(ctx context.Context) (T, error) { return send(ctx, b.peerClient) })
}

// awaitPeer cancels a request when the other broker's registration ends.
func awaitPeer[T any](ctx context.Context, b *Broker, id types.BrokerID, send func(context.Context) (T, error)) (T, error) {
	ctx, release := b.WhileRegistered(ctx, id)
	defer release()
	response, err := send(ctx)
	if err != nil && errors.Is(context.Cause(ctx), metadata.ErrRegistrationEnded) {
		err = metadata.ErrRegistrationEnded
	}
	return response, err
}

// startFollowing makes the fetchers; nothing is fetched before this node has registered.
func (b *Broker) startFollowing() error {
	c := b.cfg
	b.interBroker = listeners.InterBroker(c)
	cfg, err := listeners.PeerClient(c)
	switch {
	case errors.Is(err, listeners.ErrNoCredentials):
		cfg = &source.Config{ConnectTimeout: time.Second, Dial: func(context.Context, string) (net.Conn, error) { return nil, err }}
	case err != nil:
		return err
	default:
		cfg.Dial = b.opts.DialPeer
		if cfg.Dial == nil {
			cfg.Dial = keepalive.Dial
		}
		b.noteOwnLogIn(cfg.SASL)
	}
	cfg.RequestTimeout = time.Duration(c.Replica.SocketTimeoutMs) * time.Millisecond
	limits := source.FetchLimits{
		MaxWait: time.Duration(c.Replica.FetchWaitMaxMs) * time.Millisecond, MinBytes: c.Replica.FetchMinBytes, MaxBytes: c.Replica.FetchResponseMaxBytes,
	}
	b.peerClient = source.Open(cfg, source.Options{Logger: b.logger, SoftwareVersion: b.opts.Version, ClusterID: b.ClusterID()})
	b.fetchers = follow.New(follow.Options{
		Node: peers{b}, Client: follow.Connect(b.peerClient),
		Logger: b.logger, Limits: limits, PartitionBytes: c.Replica.FetchMaxBytes, BackoffMax: time.Duration(c.Replica.FetchBackoffMs) * time.Millisecond,
		Throttle: b.partitions.FollowerThrottle(),
	})
	return nil
}
