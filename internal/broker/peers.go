package broker

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"tidemark/internal/broker/follow"
	"tidemark/internal/config"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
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

// addTLS gives the client's properties for TLS between brokers: the listener's own
// certificate, and the authorities that clients must come from.
func addTLS(props map[string]string, c *config.Broker) error {
	if !strings.HasSuffix(props["security.protocol"], "SSL") {
		return nil
	}
	if c.SSLTruststoreLocation != "" {
		props["ssl.truststore.location"], props["ssl.truststore.type"] = c.SSLTruststoreLocation, "PEM"
	}
	chain, err := os.ReadFile(c.SSLKeystoreLocation)
	key := chain
	if err == nil && c.SSLKeyLocation != "" {
		key, err = os.ReadFile(c.SSLKeyLocation)
	}
	props["ssl.keystore.type"], props["ssl.keystore.certificate.chain"], props["ssl.keystore.key"] = "PEM", string(chain), string(key)
	return err
}

// startFollowing makes the fetchers; nothing is fetched before this node has registered.
func (b *Broker) startFollowing() error {
	c := b.cfg
	b.interBroker = listenerBetweenBrokers(c)
	props := map[string]string{"client.id": fmt.Sprintf("broker-%d-follower", c.NodeID), "security.protocol": c.Protocol(b.interBroker)}
	if err := addTLS(props, c); err != nil {
		return err
	}
	mayDial := b.addLogIn(props)
	// The client asks no bootstrap address: every broker comes from the metadata.
	cfg, err := source.NewConfig([]string{"127.0.0.1:1"}, props)
	if err != nil {
		return errors.Join(fmt.Errorf("connections between brokers on listener %s", b.interBroker), err)
	}
	if err := b.securePeers(cfg); err != nil {
		return err
	}
	cfg.Dial = b.opts.DialPeer
	if !mayDial {
		cfg.Dial = b.refuseToDial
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
