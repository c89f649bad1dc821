package net

import (
	"context"
	"log/slog"
	"net"
	"time"
)

// Limits bound the connections that a Server accepts. An exempt listener's connections do not count
// toward Total, and are counted per address apart from the others.
type Limits struct {
	// Total is max.connections; 0 restores that of Options.
	Total int
	// PerIP is max.connections.per.ip; 0 restores that of Options, unless there are Overrides.
	PerIP int
	// Overrides replace PerIP, by IP address.
	Overrides map[string]int
}

// resolveTimeout bounds the lookups of ResolveOverrides together.
const resolveTimeout = 2 * time.Second

// ResolveOverrides turns limits by host name or address into limits by address.
// A name that cannot be resolved is logged and left out.
func ResolveOverrides(ctx context.Context, byHost map[string]int, log *slog.Logger) map[string]int {
	if len(byHost) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	byIP := make(map[string]int)
	for host, limit := range byHost {
		addresses, err := net.DefaultResolver.LookupIPAddr(ctx, host)
		if err != nil {
			log.Warn("cannot resolve a host of max.connections.per.ip.overrides; max.connections.per.ip applies to it",
				"host", host, "err", err)
		}
		for _, a := range addresses {
			byIP[a.String()] = max(byIP[a.String()], limit)
		}
	}
	return byIP
}
