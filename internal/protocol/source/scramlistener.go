package source

import (
	"cmp"
	"context"
	"maps"
	"net"
	"slices"
	"strings"

	"tidemark/internal/core/types"
	"tidemark/internal/protocol/auth/tlsconfig"
)

// scramListener is a listener of a broker that accepts SCRAM.
type scramListener struct {
	address    string
	hasTLS     bool
	mechanisms []string
}

// scramListeners finds them in a broker's configs, in the order in which it advertises them. host stands in for an empty one.
func scramListeners(configs map[string]string, host string) (found []scramListener) {
	protocols := map[string]string{}
	for _, entry := range splitCommas(configs["listener.security.protocol.map"]) {
		name, protocol, _ := strings.Cut(strings.ToUpper(entry), ":")
		protocols[strings.TrimSpace(name)] = strings.TrimSpace(protocol)
	}
	for _, entry := range splitCommas(cmp.Or(configs["advertised.listeners"], configs["listeners"])) {
		name, address, _ := strings.Cut(entry, "://")
		advertised, port, err := net.SplitHostPort(address)
		protocol := cmp.Or(protocols[strings.ToUpper(name)], strings.ToUpper(name))
		enabled := cmp.Or(configs["listener.name."+strings.ToLower(name)+".sasl.enabled.mechanisms"],
			configs["sasl.enabled.mechanisms"])
		mechanisms := slices.DeleteFunc(splitCommas(enabled), func(m string) bool { return !strings.HasPrefix(m, "SCRAM-") })
		if err == nil && strings.HasPrefix(protocol, "SASL_") && len(mechanisms) > 0 {
			found = append(found, scramListener{net.JoinHostPort(cmp.Or(advertised, host), port), protocol == "SASL_SSL", mechanisms})
		}
	}
	return found
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

func splitCommas(list string) []string {
	return strings.Fields(strings.ReplaceAll(list, ",", " "))
}

// otherSaltRoutes returns a way to each SCRAM mechanism that another listener of a connection's broker offers.
func (c *Client) otherSaltRoutes(ctx context.Context, cn *conn) (map[string]saltRoute, error) {
	md, err := c.Metadata(ctx, []string{})
	if err != nil {
		return nil, err
	}
	broker := types.NoBroker
	for _, b := range md.Brokers {
		if broker == types.NoBroker || b.Address() == cn.address {
			broker = b.ID
		}
	}
	settings, configs, err := c.DescribeBroker(ctx, broker)
	if err != nil {
		return nil, err
	}
	maps.Copy(configs, settings)
	host, _, _ := net.SplitHostPort(cn.address)
	routes := map[string]saltRoute{}
	var untrusted error
	for _, l := range slices.Backward(scramListeners(configs, host)) {
		cfg := *cn.cfg
		switch {
		case isLoopback(l.address) && !isLoopback(cn.address):
			continue
		case !l.hasTLS && cfg.TLS != nil: // a salt that removes users must be as trustworthy as the mirror's own connection
			continue
		case l.hasTLS && cfg.TLS == nil:
			cfg.TLS, err = tlsconfig.NewClient(cfg.trust)
			if err != nil {
				untrusted = err
				continue
			}
		}
		for _, mechanism := range l.mechanisms {
			routes[mechanism] = saltRoute{cfg: &cfg, address: l.address, versions: cn.versions, isOther: true}
		}
	}
	if len(routes) == 0 {
		return routes, untrusted
	}
	return routes, nil
}
