package server

import (
	"context"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/metastore/embed"
	"tidemark/internal/metastore/etcd"
	"tidemark/internal/mirror/exposure"
)

// HasOpenMetadata reports whether a node's metadata store has, or is about to get, a port that requires no
// credentials. An embedded store opens no port while it is alone.
func HasOpenMetadata(ctx context.Context, cfg *config.Broker) bool {
	hasCertificate := cfg.MetadataSSLKeystoreLocation != ""
	if strings.HasPrefix(cfg.Metadata, etcdScheme) {
		hasCredentials := hasCertificate || cfg.MetadataUsername != ""
		return !hasCredentials || etcd.ServesAnonymous(ctx, dialOptions(cfg, nil), meta.DefaultClusterKey)
	}
	_, hasPeers, err := embed.NeedsCluster(MetadataDir(cfg))
	return !hasCertificate && (hasPeers || err != nil || cfg.MetadataJoin != "" || len(cfg.MetadataSeeds) > 1)
}

var _ exposure.Store = mirrorNode{}

// HasOpenMetadata implements exposure.Store.
func (n mirrorNode) HasOpenMetadata(ctx context.Context) bool { return HasOpenMetadata(ctx, n.cfg) }

// checkMember fails if this node, as one member of several, would be too open for the mirrors' sources.
func checkMember(cfg *config.Broker, need exposure.Need) error {
	return exposure.Check(need, exposure.Of(cfg, cfg.MetadataSSLKeystoreLocation == ""))
}

// checkExposure fails if this node is too open for the mirrors' sources. A node that runs as a trial only warns.
func checkExposure(ctx context.Context, b *Broker, need exposure.Need) error {
	if need.Mirror == "" {
		return nil
	}
	self := exposure.Of(b.cfg, HasOpenMetadata(ctx, b.cfg))
	if err := exposure.Check(need, self); err != nil {
		return err
	}
	for _, opening := range self.Openings(need) {
		b.logger.Warn("this node is more open than the mirror's source, as "+config.AllowOpenStandbyKey+" allows",
			"mirror", need.Mirror, "opening", opening)
	}
	return nil
}

// stopIfExposed stops an open node when a mirror gets credentials. That request is rejected unless this node
// failed to respond to it.
func stopIfExposed(b *Broker, d meta.Delta) {
	for _, c := range d.Mirrors {
		if !isSecured(c.New) || isSecured(c.Old) {
			continue
		}
		b.work.Go(func() { // the check may wait for an external etcd
			if err := checkExposure(b.ctx, b, exposure.Need{Mirror: c.New.ID}); err != nil {
				b.fail(err)
			}
		})
	}
}

func isSecured(m *meta.Mirror) bool {
	return m != nil && m.Record != nil && exposure.IsSecured(m.Record)
}
