//go:build kafka

package cluster

import (
	"fmt"

	"tidemark/internal/testkit/ports"
)

// relayedHost is not the source address of loopback connections, so none of them takes a port
// while the broker starts.
const relayedHost = "127.0.0.2"

// addRelayedListeners adds the listeners of Options.Relayed to a broker's settings.
func (c *Cluster) addRelayedListeners(n *Node, props map[string]string) {
	for i, advertised := range c.opts.Relayed {
		name, address := fmt.Sprint("RELAYED", i), fmt.Sprintf("%s:%d", relayedHost, ports.Free(c.tb))
		n.Relayed = append(n.Relayed, address)
		props["listeners"] += "," + name + "://" + address
		props["advertised.listeners"] += "," + name + "://" + advertised
		props["listener.security.protocol.map"] += "," + name + ":" + c.opts.Listener
		if jaas := props["listener.name.client.plain.sasl.jaas.config"]; jaas != "" {
			props[fmt.Sprintf("listener.name.relayed%d.plain.sasl.jaas.config", i)] = jaas
		}
	}
}
