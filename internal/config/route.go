package config

import (
	"net"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/types"
)

// Route says how clients follow a change of primary. It is apart from Mirror because only the
// node's static configuration may set it: the hook is a program that the node runs.
type Route struct {
	Hook      string
	TimeoutMs types.Millis
	// Addresses are where applications reach the other cluster, and Listener where they reach this one.
	Addresses []string
	Listener  string
}

// SendsClientsOn reports whether a return's running clients are sent to Addresses.
func (r Route) SendsClientsOn() bool {
	return len(r.Addresses) > 0 && (r.Listener != "" || r.Hook != "")
}

func keysRoute() []key {
	return []key{
		{name: "mirror.route.hook", rule: text(), bind: func(b *Broker) any { return &b.Route.Hook }, doc: "Absolute path of the program that cuts and moves the source's broker addresses in a failover, switchover or return. It runs without a shell. Only the node's static configuration can set it."},
		{name: "mirror.route.timeout.ms", def: "10000", rule: ints(100, 600_000), bind: func(b *Broker) any { return &b.Route.TimeoutMs }, doc: "Time after which the route hook is killed and counts as failed."},
		{name: "mirror.route.addresses", rule: listOf(), bind: func(b *Broker) any { return &b.Route.Addresses }, doc: "The HOST:PORT addresses at which applications reach the other cluster. mirror check tests them, and clients of mirror.route.listener are sent to them."},
		{name: "mirror.route.listener", rule: text(), bind: func(b *Broker) any { return &b.Route.Listener }, doc: "The listener that applications use here. Once this cluster is no longer the primary, its clients are sent to mirror.route.addresses. Empty: with a route hook, the clients of every listener are sent there for ten minutes after a return to Kafka; otherwise none is."},
	}
}

// checkRoute validates the route settings, and spells the listener's name as listeners do.
func (b *Broker) checkRoute(fault func(name, allowed string)) {
	r := &b.Route
	if r.Hook != "" && !filepath.IsAbs(r.Hook) {
		fault("mirror.route.hook", "the absolute path of a program, without arguments")
	}
	if slices.ContainsFunc(r.Addresses, func(address string) bool { _, _, ok := SplitAddress(address); return !ok }) {
		fault("mirror.route.addresses", "a list of HOST:PORT")
	}
	r.Listener = strings.ToUpper(r.Listener)
	switch {
	case r.Listener == "":
	case !slices.ContainsFunc(b.Listeners, func(l Listener) bool { return l.Name == r.Listener }):
		fault("mirror.route.listener", "the name of one of this node's listeners")
	case len(r.Addresses) == 0:
		fault("mirror.route.listener", "set together with mirror.route.addresses")
	}
}

// SplitAddress parses HOST:PORT. Both parts are required.
func SplitAddress(address string) (host string, port int32, ok bool) {
	host, digits, err := net.SplitHostPort(address)
	n, errPort := strconv.ParseUint(digits, 10, 16)
	return host, int32(n), err == nil && errPort == nil && host != "" && n > 0 && !strings.ContainsAny(host, "/ ")
}
