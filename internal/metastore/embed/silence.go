package embed

import (
	"net/url"
	"strconv"

	"go.etcd.io/etcd/server/v3/embed"

	"tidemark/internal/base/keepalive"
)

// limitSilence makes the member's connections to its peers fail if they stay silent. etcd's own read timeout does not
// apply to them, and it accepts no dialer. A member calls this while it has no leader, which a partition causes.
func (s *Server) limitSilence(e *embed.Etcd) {
	ports := map[int]bool{}
	for _, m := range e.Server.Cluster().Members() {
		for _, peer := range m.PeerURLs {
			if u, err := url.Parse(peer); err == nil {
				port, _ := strconv.Atoi(u.Port()) // no socket has port 0
				ports[port] = true
			}
		}
	}
	delete(ports, 0)
	if err := keepalive.OnPorts(ports); err != nil {
		s.o.Logger.Debug("metadata: cannot set timeouts on the connections to the other members", "err", err)
	}
}
