package nodecmd

import (
	"cmp"
	"net"
	"os"
	"slices"

	"tidemark/internal/config"
)

// hostOf returns the host of HOST or HOST:PORT.
func hostOf(addr string) string {
	if host, _, err := net.SplitHostPort(addr); err == nil {
		return host
	}
	return addr
}

func isWildcard(host string) bool { return host == "" || net.ParseIP(host).IsUnspecified() }

// ownHost returns the name or address at which other nodes reach this one.
func ownHost(cfg *config.Broker) string {
	host := cmp.Or(cfg.MetadataHost, cfg.AdvertisedListeners[0].Host)
	if isWildcard(host) {
		host, _ = os.Hostname() // the broker reports a failure
	}
	return host
}

// advertisedHTTP returns the address of the HTTP API for the broker's registration.
func advertisedHTTP(cfg *config.Broker, ln net.Listener) string {
	host := hostOf(cfg.HTTPListener)
	if isWildcard(host) {
		host = ownHost(cfg)
	}
	_, port, _ := net.SplitHostPort(ln.Addr().String())
	return net.JoinHostPort(host, port)
}

// allowedHosts returns the names under which an API without a token responds.
func allowedHosts(cfg *config.Broker) []string {
	machine, _ := os.Hostname() // empty matches nothing
	hosts := []string{machine, cfg.MetadataHost, hostOf(cfg.HTTPListener)}
	for _, l := range slices.Concat(cfg.Listeners, cfg.AdvertisedListeners) {
		hosts = append(hosts, l.Host)
	}
	for _, addr := range slices.Concat(cfg.HTTPAllowedHosts, cfg.MetadataSeeds) {
		hosts = append(hosts, hostOf(addr))
	}
	return hosts
}
