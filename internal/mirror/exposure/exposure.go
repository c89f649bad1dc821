// Package exposure keeps a standby from being more open than its source.
//
// If a mirror presents credentials to its source, every port of every node must require some too, and the nodes
// must enforce the source's ACLs. That holds for as long as the mirror exists, also after a failover, because the
// cluster still has the source's records and the mirror's password.
package exposure

import (
	"errors"
	"fmt"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/source"
)

// ErrOpen is matched when a node's settings are too open for the source of a mirror.
var ErrOpen = errors.New("the standby would be more open than its source")

// Need is what a cluster's mirrors require of each node. The zero value is nothing.
type Need struct {
	// Mirror names a mirror whose source requires credentials.
	Mirror string
	// ACLs is set if that source has ACLs too.
	ACLs bool
}

// IsSecured reports whether a mirror has credentials for its source, or for the cluster that it is returning to.
func IsSecured(rec *meta.MirrorRecord) bool {
	return source.HasCredentials(rec.ClientConfig) || rec.Return != nil && source.HasCredentials(rec.Return.MirrorConfig)
}

// NeedOf returns what the mirrors in an image require.
func NeedOf(image *meta.Image) (need Need) {
	secured := map[string]bool{}
	for e := range image.Mirrors() {
		if IsSecured(e.Record) {
			secured[e.ID], need.Mirror = true, e.ID
		}
	}
	for e := range image.ACLs().All() {
		if secured[e.Record.Mirror] {
			return Need{Mirror: e.Record.Mirror, ACLs: true}
		}
	}
	return need
}

// Node is what one node leaves open.
type Node struct {
	ID int32 `json:"id"`
	// Ports has a sentence for each port that requires no credentials, with the settings that change that.
	Ports       []string `json:"ports,omitempty"`
	IgnoresACLs bool     `json:"ignoresAcls,omitempty"`
	// Trial is set if the operator allows all of that.
	Trial bool `json:"trial,omitempty"`
}

// Of examines a node's settings. hasOpenMetadata is set if a port of its metadata store requires no credentials.
func Of(cfg *config.Broker, hasOpenMetadata bool) Node {
	n := Node{ID: int32(cfg.NodeID), IgnoresACLs: !cfg.Security.Authorizes(), Trial: cfg.Security.AllowOpenStandby}
	for _, l := range cfg.Listeners {
		needsCertificate := cfg.HasTLS(l.Name) && cfg.ClientAuth(l.Name) == "required"
		if !cfg.HasSASL(l.Name) && !needsCertificate {
			n.Ports = append(n.Ports, fmt.Sprintf("listener %s requires no credentials: use SASL_SSL or SASL_PLAINTEXT "+
				"in listeners, or SSL with ssl.client.auth=required", l))
		}
	}
	if cfg.HTTPListener != "" && cfg.HTTPTokenFile == "" {
		n.Ports = append(n.Ports, "the admin API requires no token: set http.token.file")
	}
	const certificates = "metadata.ssl.keystore.location and metadata.ssl.truststore.location"
	switch {
	case hasOpenMetadata && cfg.Metadata == "embedded":
		n.Ports = append(n.Ports, "the metadata quorum requires no certificate: set "+certificates+" on every node")
	case hasOpenMetadata:
		n.Ports = append(n.Ports, "the external etcd requires no credentials: enable its authentication, and set "+
			"metadata.username and metadata.password, or "+certificates)
	}
	return n
}

// Openings lists where the node falls short of a need, whether or not it runs as a trial.
func (n Node) Openings(need Need) []string {
	if need.Mirror == "" {
		return nil
	}
	openings := append([]string(nil), n.Ports...)
	if need.ACLs && n.IgnoresACLs {
		openings = append(openings, "the source's ACLs are not enforced: set authorizer=acl, and list the nodes' own user "+
			"and the source's super users in super.users")
	}
	return openings
}

// Check returns an error that names the settings to change, unless all nodes meet the need or run as a trial.
func Check(need Need, nodes ...Node) error {
	var lines strings.Builder
	for _, n := range nodes {
		if n.Trial {
			continue
		}
		for _, opening := range n.Openings(need) {
			fmt.Fprintf(&lines, "\n  node %d: %s", n.ID, opening)
		}
	}
	if lines.Len() == 0 {
		return nil
	}
	return fmt.Errorf("%w, because mirror %s connects with credentials:%s\n"+
		"For a trial, or until you have secured a standby that already runs, set %s=true instead. "+
		"Anyone who reaches a node can then read the records and those credentials",
		ErrOpen, need.Mirror, &lines, config.AllowOpenStandbyKey)
}
