package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/protocol/auth"
	"tidemark/internal/protocol/source"
)

// Kafka names any broker as the controller, and reports an error for each partition whose leader lacks the client's listener.
// Some admin clients fail on either, so the guest joins the clients' listeners too. It cannot register a real broker's address
// for them, because that broker would reject the connections that are meant for another one (KIP-1242).

// clientListeners returns the names of the broker's listeners, apart from the inter-broker one and the controllers'.
func (s *Site) clientListeners() (names []string) {
	taken := append(s.file.list("controller.listener.names"), s.listener.Name)
	for _, element := range s.file.list("listeners") {
		name, _, _ := strings.Cut(element, "://")
		if !slices.ContainsFunc(taken, func(other string) bool { return strings.EqualFold(other, name) }) {
			names = append(names, strings.ToUpper(name))
		}
	}
	return names
}

// clientEndpoint needs no login, because each client logs in at a real broker.
func (s *Site) clientEndpoint(name string) (endpoint, error) {
	address := entry(s.addresses, name, "://")
	if address == "" && (s.addresses != "" || !s.isDirect(name)) {
		return endpoint{}, fmt.Errorf("it needs an address that the clients reach, as %s://HOST:PORT in --guest-address", name)
	}
	protocol, err := s.file.protocol(name)
	if err != nil {
		return endpoint{}, err
	}
	transport, hasSASL := strings.CutPrefix(protocol, "SASL_")
	file := slices.DeleteFunc(slices.Clone(s.file), func(c config.Setting) bool {
		// With SASL, Kafka asks for certificates only by the listener's own setting. Clients check names even if brokers do not.
		return hasSASL && c.Key == "ssl.client.auth" || strings.HasSuffix(c.Key, "ssl.endpoint.identification.algorithm")
	})
	e, err := file.endpoint(name, transport, address, s.log)
	isOpen := err == nil && !hasSASL && !e.isCertified
	if isOpen && address == "" && s.authenticatesBrokers() { // a free port would bypass the firewall that protects it
		return endpoint{}, fmt.Errorf("it has no login, so it needs a protected address, as %s://HOST:PORT in --guest-address", name)
	}
	const key = "sasl.enabled.mechanisms"
	mechanisms := cmp.Or(file.get("listener.name."+strings.ToLower(name)+"."+key), file.get(key), auth.GSSAPI)
	e.protocol, e.isCertified, e.isKerberos = protocol, e.isCertified && !hasSASL, hasSASL && strings.Contains(mechanisms, auth.GSSAPI)
	return e, err
}

func (s *Site) authenticatesBrokers() bool {
	return s.isCertified || strings.HasPrefix(s.protocol, "SASL_")
}

// isDirect reports whether a listener's clients can be expected to reach a free port of this machine. They cannot if the
// broker's port is forwarded, or is on a network that neither this machine nor the inter-broker listener is known to be on.
func (s *Site) isDirect(listener string) bool {
	advertised, bound := s.file.addressesOf(listener)
	between, _ := s.file.addressesOf(s.listener.Name)
	host, port, _ := net.SplitHostPort(advertised) // place reports a malformed address
	boundHost, boundPort, _ := net.SplitHostPort(bound)
	betweenHost, _, _ := net.SplitHostPort(between)
	isLoopback := func(host string) bool { return host == "localhost" || net.ParseIP(host).IsLoopback() }
	isInContainer := isLoopback(host) && !isLoopback(boundHost) && !isLoopback(betweenHost)
	return port == boundPort && !isInContainer && (host == betweenHost || host != "" && isLocal(host))
}

// serveClients joins each listener on which the guest can do all that a broker must. Clients are better off without a broker
// that fails their requests. It fails only for a listener that the operator has named.
func (g *Guest) serveClients(ctx context.Context) error {
	for _, name := range g.site.clientListeners() {
		e, err := g.site.clientEndpoint(name)
		if err == nil && !g.access.mayRelay(&e) {
			err = errors.New("it cannot pass on the clients' certificates or hosts, on which Kafka's ACLs depend")
		}
		if err == nil {
			err = g.listen(ctx, &e)
		}
		switch {
		case err == nil:
		case entry(g.site.addresses, name, "://") != "":
			return fmt.Errorf("the guest cannot serve listener %s: %w", name, err)
		default:
			g.Unserved = append(g.Unserved, fmt.Sprintf("%s (%v)", name, err))
		}
	}
	return nil
}

// listen opens an endpoint, and adds it to those that the guest registers once a request has passed through it.
func (g *Guest) listen(ctx context.Context, e *endpoint) error {
	if err := g.access.add(ctx, e); err != nil {
		return err
	}
	bound, err := g.server.Listen(e.listener)
	if err != nil {
		return err
	}
	e.port = int32(bound.(*net.TCPAddr).Port)
	own, err := source.DialDirect(ctx, e.brokers, e.address())
	if err != nil {
		return errors.Join(fmt.Errorf("a connection to the guest has failed; name a trusted address with --guest-address: %w", err),
			g.access.remove(ctx, e))
	}
	own.Close()
	g.endpoints = append(g.endpoints, e)
	return nil
}

// Addresses returns those at which the brokers and their clients must reach the guest, in the form of --guest-address.
func (g *Guest) Addresses() []string {
	all := []string{g.site.address()}
	for _, e := range g.endpoints[1:] {
		all = append(all, e.listener.Name+"://"+e.address())
	}
	return all
}
