package listeners

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/protocol/auth"
	"tidemark/internal/protocol/auth/jaas"
	"tidemark/internal/protocol/auth/oauth"
	"tidemark/internal/protocol/source"
)

// ErrNoCredentials means that a node cannot authenticate to other brokers. A single node never needs to.
var ErrNoCredentials = errors.New("this node has no credentials")

// InterBroker names the listener through which brokers reach each other.
func InterBroker(c *config.Broker) string {
	return cmp.Or(c.InterBrokerListener, c.InterBrokerProtocol, c.Listeners[0].Name)
}

// PeerClient configures connections to other brokers from the inter-broker listener's settings.
func PeerClient(c *config.Broker) (*source.Config, error) {
	listener := InterBroker(c)
	mechanism := peerMechanism(c, listener)
	props := c.ListenerSettings(listener, mechanism)
	maps.DeleteFunc(props, func(key, _ string) bool { return !source.Uses(key) })
	props["client.id"], props["security.protocol"], props["sasl.mechanism"] = fmt.Sprintf("broker-%d-follower", c.NodeID), c.Protocol(listener), mechanism
	if c.HasSASL(listener) {
		if missing := setLogin(c, listener, mechanism, props); missing != "" {
			return nil, fmt.Errorf("listener %s requires SASL and %w: set %s for sasl.mechanism.inter.broker.protocol=%s, or another inter.broker.listener.name",
				listener, ErrNoCredentials, missing, mechanism)
		}
	}
	// The bootstrap address is never dialed: every broker comes from the metadata.
	cfg, err := source.NewConfig([]string{"127.0.0.1:1"}, props)
	if err != nil {
		return nil, fmt.Errorf("connections between brokers on %w", locate(c, listener, mechanism, err))
	}
	if cfg.TLS != nil {
		cfg.TLS.AlwaysPresent = true
	}
	return cfg, nil
}

// IsPeer reports whether a client id is one that PeerClient sets.
func IsPeer(clientID string) bool {
	return strings.HasPrefix(clientID, "broker-") && strings.HasSuffix(clientID, "-follower")
}

func peerMechanism(c *config.Broker, listener string) string {
	s, set := c.ListenerSetting(listener, "", "sasl.mechanism.inter.broker.protocol")
	if !set && slices.Contains(c.Mechanisms(listener), auth.GSSAPI) {
		return auth.GSSAPI
	}
	return cmp.Or(s.Value, auth.ScramSHA512)
}

// setLogin chooses the JAAS entry with the node's own credentials, or returns the key that is missing.
func setLogin(c *config.Broker, listener, mechanism string, props map[string]string) (missing string) {
	const key = "sasl.jaas.config"
	shared, _ := c.Setting(key)
	props[key] = shared.Value
	if login, ok := c.Login(listener, mechanism); ok && (login.Module == jaas.OAuth || login.Module == jaas.Kerberos || login.Options["username"] != "") {
		props[key] = login.Encode()
	}
	switch {
	case props[key] == "":
		return key
	case mechanism == auth.OAuthBearer && props[oauth.TokenURLKey] == "":
		return oauth.TokenURLKey
	}
	return ""
}

// checkJoin stops a node from joining a cluster in which it could never replicate.
func checkJoin(c *config.Broker) error {
	if c.MetadataJoin == "" {
		return nil
	}
	if _, err := PeerClient(c); errors.Is(err, ErrNoCredentials) {
		return fmt.Errorf("cannot join a cluster: %w", err)
	}
	return nil
}
