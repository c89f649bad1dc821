package source

import (
	"context"
	"net"
	"strings"

	"tidemark/internal/base/properties"
)

const addressMapKey = "tidemark.address.map"

// addressMap redirects connections. An entry maps HOST:PORT to HOST:PORT, or HOST to HOST.
type addressMap map[string]string

func parseAddressMap(text string) (addressMap, error) {
	isHost := func(s string) bool { return s != "" && !strings.ContainsAny(s, ":/= ") || net.ParseIP(s) != nil }
	m := addressMap{}
	for _, entry := range properties.List(text) {
		from, to, _ := strings.Cut(strings.ToLower(entry), "=")
		from, to = strings.TrimSpace(from), strings.TrimSpace(to)
		if valid := isHost(from) && isHost(to) || checkAddress(from) == nil && checkAddress(to) == nil; !valid {
			return nil, properties.Errorf(addressMapKey, "%q is neither HOST:PORT=HOST:PORT nor HOST=HOST", entry)
		}
		if m[from] != "" {
			return nil, properties.Errorf(addressMapKey, "%q is mapped twice", from)
		}
		m[from] = to
	}
	return m, nil
}

func (m addressMap) apply(address string) string {
	lower := strings.ToLower(address)
	if to := m[lower]; to != "" {
		return to
	}
	if host, port, _ := net.SplitHostPort(lower); m[host] != "" {
		return net.JoinHostPort(m[host], port)
	}
	return address
}

// DialContext connects to a broker through the address map and completes the TLS handshake,
// which verifies the advertised name. It has the signature of kgo.Dialer.
func (c *Config) DialContext(ctx context.Context, _, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, c.ConnectTimeout)
	defer cancel()
	open := c.Dial
	if open == nil {
		open = dialTCP
	}
	nc, err := open(ctx, c.addresses.apply(address))
	if err != nil || c.TLS == nil {
		return nc, err
	}
	tc, err := handshakeTLS(ctx, nc, c.TLS, address)
	if err != nil {
		_ = nc.Close()
	}
	return tc, err
}
