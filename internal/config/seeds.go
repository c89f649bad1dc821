package config

import (
	"net"
	"slices"
	"strconv"
	"strings"
)

// checkSeeds validates metadata.seeds and the settings that it depends on.
func (b *Broker) checkSeeds(fault func(name, allowed string)) {
	for i, seed := range b.MetadataSeeds {
		host, port, err := net.SplitHostPort(seed)
		number, portErr := strconv.ParseUint(port, 10, 16)
		if err != nil || portErr != nil || number == 0 || host == "" || strings.ContainsAny(host, "/@?# ") || slices.Contains(b.MetadataSeeds[:i], seed) {
			fault("metadata.seeds", "a list of different HOST:PORT addresses of the nodes' HTTP APIs (default port 9644)")
			return
		}
	}
	switch {
	case len(b.MetadataSeeds) == 0:
	case b.Metadata != "embedded":
		fault("metadata.seeds", "empty with an external etcd, through which the nodes find each other")
	case b.HTTPListener == "":
		fault("http.listener", "host:port, because metadata.seeds is set")
	}
}
