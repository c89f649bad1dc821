package inspect

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

// Advertised checks that the addresses which a node gives to clients lead to its cluster. It is for one goroutine.
type Advertised struct {
	Node      *config.Broker
	ClusterID string

	// reached holds the addresses that are not tried again, because a secured listener logs each try as a failure.
	reached []string
}

// Notes reports the endpoints that lead elsewhere or nowhere. ofSource lists the addresses of the source's brokers.
func (a *Advertised) Notes(ctx context.Context, endpoints []meta.Endpoint, ofSource []string) (notes []verdict.Note) {
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	for _, e := range endpoints {
		address := net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
		if slices.Contains(a.reached, address) || a.isBound(ctx, e) {
			continue
		}
		n := verdict.Note{Area: verdict.Listeners, Level: verdict.Fail, ID: verdict.IDAbout("advertised-elsewhere", address),
			Detail: fmt.Sprintf("node %d advertises %s, ", a.Node.NodeID, address),
			Fix:    "set advertised.listeners to this node's own addresses, and restart it"}
		if slices.Contains(ofSource, address) {
			n.Detail += "which is the source's, so clients would be sent there after a failover"
			notes = append(notes, n)
			continue
		}
		switch elsewhere, err := a.leadsElsewhere(ctx, e, address, ofSource); {
		case elsewhere:
			n.Detail += "which leads to another cluster, so clients would be sent there after a failover"
			notes = append(notes, n)
		case err != nil: // behind address translation, only the clients may be able to reach it
			n.Level, n.ID = verdict.Warn, verdict.IDAbout("advertised-unreachable", address)
			n.Detail += "and cannot reach it: " + phrase.Brief(err.Error())
			n.Fix = "correct advertised.listeners, or accept this finding if clients can reach that address"
			notes = append(notes, n)
		default:
			a.reached = append(a.reached, address)
		}
	}
	return notes
}

// isBound reports whether an endpoint is an address of this machine at which its listener accepts connections.
func (a *Advertised) isBound(ctx context.Context, e meta.Endpoint) bool {
	return slices.ContainsFunc(a.Node.Listeners, func(l config.Listener) bool {
		switch {
		case l.Name != e.Listener || l.Port != e.Port && !a.advertisesBoundPort(l.Name):
			return false
		case l.Host == e.Host:
			return true
		case l.Host != "" && !net.ParseIP(l.Host).IsUnspecified():
			bound, _ := net.DefaultResolver.LookupHost(ctx, l.Host)
			advertised, _ := net.DefaultResolver.LookupHost(ctx, e.Host)
			return slices.ContainsFunc(advertised, func(ip string) bool { return slices.Contains(bound, ip) })
		}
		socket, err := new(net.ListenConfig).ListenPacket(ctx, "udp", net.JoinHostPort(e.Host, "0"))
		return err == nil && socket.Close() == nil
	})
}

func (a *Advertised) advertisesBoundPort(listener string) bool {
	return slices.ContainsFunc(a.Node.AdvertisedListeners, func(l config.Listener) bool {
		return l.Name == listener && l.Port == 0
	})
}

// leadsElsewhere asks a plaintext endpoint for its cluster. The node has no credentials for the others, and can only
// tell whether they are another name for an address of the source.
func (a *Advertised) leadsElsewhere(ctx context.Context, e meta.Endpoint, address string, ofSource []string) (bool, error) {
	if e.Security == "PLAINTEXT" {
		cfg, err := source.NewConfig([]string{address}, nil)
		if err != nil {
			return false, err
		}
		client := source.Open(cfg, source.Options{})
		defer client.Close()
		md, err := client.Metadata(ctx, []string{})
		return err == nil && md.ClusterID != a.ClusterID, err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return false, err
	}
	defer conn.Close()
	ip, port, _ := net.SplitHostPort(conn.RemoteAddr().String())
	samePort := slices.DeleteFunc(slices.Clone(ofSource), func(other string) bool {
		_, otherPort, _ := net.SplitHostPort(other)
		return otherPort != port
	})
	return slices.Contains(resolve(ctx, samePort), ip), nil
}
