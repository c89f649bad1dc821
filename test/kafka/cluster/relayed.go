//go:build kafka

package cluster

import (
	"fmt"
	"strings"

	"tidemark/internal/testkit/ports"
	"tidemark/test/relay"
)

// relayedHost is not the source address of loopback connections, so none of them takes a port
// while the broker starts.
const relayedHost = "127.0.0.2"

// addRelayedListeners adds the listeners of Options.Relayed to a broker's settings.
func (c *Cluster) addRelayedListeners(n *Node, props map[string]string) {
	for i, advertised := range c.opts.Relayed {
		address := fmt.Sprintf("%s:%d", relayedHost, ports.Free(c.tb))
		n.Relayed = append(n.Relayed, address)
		c.addClientListener(props, fmt.Sprint("RELAYED", i), address, advertised)
	}
}

// addDistantListener adds the listener of Options.RoundTrip, named DISTANT, and starts its delay.
func (c *Cluster) addDistantListener(n *Node, props map[string]string) {
	if c.opts.RoundTrip == 0 && c.opts.Gateway == nil || n.ID == controllerID {
		return
	}
	address := fmt.Sprintf("%s:%d", relayedHost, ports.Free(c.tb))
	target := address
	if c.opts.Gateway != nil {
		target = c.opts.Gateway(address)
	}
	delay := relay.StartDelay(c.tb, target)
	delay.SetRoundTrip(c.opts.RoundTrip)
	c.distant = append(c.distant, delay.Addr().String())
	c.addClientListener(props, "DISTANT", address, delay.Addr().String())
}

func (c *Cluster) addClientListener(props map[string]string, name, address, advertised string) {
	props["listeners"] += "," + name + "://" + address
	props["advertised.listeners"] += "," + name + "://" + advertised
	props["listener.security.protocol.map"] += "," + name + ":" + c.opts.Listener
	if jaas := props["listener.name.client.plain.sasl.jaas.config"]; jaas != "" {
		props["listener.name."+strings.ToLower(name)+".plain.sasl.jaas.config"] = jaas
	}
}

// DistantBootstrap is Bootstrap for a client that is Options.RoundTrip away.
func (c *Cluster) DistantBootstrap() string {
	if len(c.distant) == 0 {
		return c.Bootstrap()
	}
	return strings.Join(c.distant, ",")
}
