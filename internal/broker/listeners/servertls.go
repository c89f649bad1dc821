package listeners

import (
	"log/slog"

	"tidemark/internal/config"
	"tidemark/internal/protocol/net"
)

// WithoutSASL returns a listener with only its TLS settings, for a server that leaves SASL to another.
func WithoutSASL(cfg *config.Broker, name, address string, log *slog.Logger) (net.Listener, error) {
	l := net.Listener{Name: name, Address: address}
	if !cfg.HasTLS(name) {
		return l, nil
	}
	err := (&builder{cfg: cfg, log: log}).addTLS(&l)
	return l, locate(cfg, name, "", err)
}
