package listeners

import (
	"context"
	"log/slog"

	"tidemark/internal/config"
	"tidemark/internal/protocol/net"
)

// Limits returns the connection limits in force. It looks up the host names among the overrides.
func Limits(ctx context.Context, cfg *config.Broker, log *slog.Logger) net.Limits {
	c := cfg.Current()
	byHost, _ := config.ParseConnectionOverrides(c.MaxConnectionsOverrides) // validated when it was set
	return net.Limits{
		Total: int(c.MaxConnections), PerIP: int(c.MaxConnectionsPerIP), Overrides: net.ResolveOverrides(ctx, byHost, log),
	}
}
