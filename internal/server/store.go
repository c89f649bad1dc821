package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"tidemark/internal/broker/logdir"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/metastore"
	"tidemark/internal/metastore/embed"
	"tidemark/internal/metastore/etcd"
	"tidemark/internal/mirror/exposure"
)

// openStore starts or reaches the metadata store.
func (b *Broker) openStore(ctx context.Context) error {
	if b.opts.Store != nil {
		b.store, b.closeMeta = b.opts.Store, func() error { return nil }
		return nil
	}
	if strings.HasPrefix(b.cfg.Metadata, etcdScheme) {
		s, err := DialStore(ctx, b.cfg, b.logger)
		if err != nil {
			return err
		}
		b.store, b.closeMeta = s, s.Close
		return nil
	}
	return b.startEmbedded(ctx)
}

// etcdScheme begins the setting metadata where it names an etcd of the user's own.
const etcdScheme = "etcd://"

// DialStore connects to the etcd that the setting metadata names.
func DialStore(ctx context.Context, cfg *config.Broker, l *slog.Logger) (*etcd.Store, error) {
	return etcd.Dial(ctx, dialOptions(cfg, l))
}

func dialOptions(cfg *config.Broker, l *slog.Logger) etcd.DialOptions {
	o := etcd.DialOptions{Logger: l, Username: cfg.MetadataUsername, Password: cfg.MetadataPassword}
	scheme := "http://"
	o.Files = MetadataTLS(cfg)
	if o.Files != nil {
		scheme = "https://"
	}
	for _, host := range strings.Split(strings.TrimPrefix(cfg.Metadata, etcdScheme), ",") {
		o.Endpoints = append(o.Endpoints, scheme+strings.TrimSpace(host))
	}
	return o
}

// sharesStore reports whether other nodes may use the metadata store too. A node that has joined a quorum
// no longer needs metadata.join, even if its log directories have no cluster id yet.
func sharesStore(cfg *config.Broker, opts Options) bool {
	if opts.Store != nil || strings.HasPrefix(cfg.Metadata, etcdScheme) || cfg.MetadataJoin != "" {
		return true
	}
	_, inQuorum, err := embed.NeedsCluster(MetadataDir(cfg))
	return inQuorum || err != nil // opening the store reports the error
}

// adoptCluster gives a node without a cluster id the store's, or makes the
// first cluster of a store. A folder of another cluster is refused by name.
func (b *Broker) adoptCluster(ctx context.Context) error {
	kv, _, err := b.store.Get(ctx, meta.DefaultClusterKey)
	if err != nil {
		return err
	}
	if kv.ModRevision == 0 {
		id := b.ClusterID()
		if id == "" {
			id = b.fresh.Fresh()
		}
		plan := meta.Plan{Why: "name the store's cluster", If: []meta.Compare{meta.Absent(meta.DefaultClusterKey)}, Then: []meta.Op{meta.Put(meta.DefaultClusterKey, []byte(id))}}
		if _, err := metastore.Commit(ctx, b.store, plan); err != nil && !errors.Is(err, metastore.ErrRefused) {
			return err
		}
		if kv, _, err = b.store.Get(ctx, meta.DefaultClusterKey); err != nil {
			return err
		}
	}
	first := string(kv.Value)
	if b.ClusterID() == "" {
		return b.dirs.JoinCluster(first)
	}
	if b.ClusterID() == first || b.cfg.ClusterID != "" {
		return nil
	}
	own, _, err := b.store.Get(ctx, meta.KeysOf(b.ClusterID()).Cluster())
	if err == nil && own.ModRevision == 0 {
		err = &logdir.RefusedError{Dir: b.dirs.First().Path, Reason: fmt.Sprintf(
			"it belongs to cluster %s and the metadata store holds cluster %s; "+
				"give the directory of a node of that cluster, or an empty one, "+
				"or correct metadata.dir or metadata", b.ClusterID(), first)}
	}
	return err
}

// readImage makes the cluster's record at the first start and begins the one watch (R9).
func (b *Broker) readImage(ctx context.Context) error {
	key := meta.KeysOf(b.ClusterID()).Cluster()
	record := meta.ClusterRecord{ID: b.ClusterID(), CreatedAt: b.opts.Now()}
	kv, _, err := b.store.Get(ctx, key)
	if err != nil {
		return err
	}
	if kv.ModRevision == 0 {
		if err := b.refuseHalfRestored(ctx); err != nil {
			return err
		}
		if err := b.dirs.RefuseLostMetadata(); err != nil {
			return err
		}
		features := meta.KeysOf(b.ClusterID()).Features()
		plan := meta.Plan{Why: "make the cluster", If: []meta.Compare{meta.Absent(key), meta.Absent(features)},
			Then: []meta.Op{meta.Put(key, record.Encode()), meta.Put(features, meta.FreshFeatures(b.opts.Features).Encode())}}
		if _, err := metastore.Commit(ctx, b.store, plan); err != nil && !errors.Is(err, metastore.ErrRefused) {
			return err
		}
	}
	session, err := b.openSession(ctx)
	if err == nil && needsMigration(b, session.Image()) {
		if err := migrate(ctx, b); err != nil {
			return err
		}
		session, err = b.openSession(ctx)
	}
	if err != nil {
		return err
	}
	b.session = session
	b.applyBrokerConfigs(session.Image())
	b.controller = b.newController()
	return nil
}

// openSession reads the metadata, and fails if this node must not run on it. It writes nothing, so a node that it
// rejects has not migrated the cluster.
func (b *Broker) openSession(ctx context.Context) (*metadata.Session, error) {
	session, err := metadata.Open(ctx, metadata.Options{
		Store: b.store, ClusterID: b.ClusterID(), Self: b.self, TTL: time.Duration(b.cfg.MetadataTTLMs) * time.Millisecond,
		Describe: b.describe, Failed: func(err error) { b.fail(explainRollback(err)) },
		IDs: b.fresh, Logger: b.logger, Metrics: b.metrics,
		Context: b.ctx, Work: &b.work, NoLeaseFence: b.rules.NoLeaseFence,
		StandsDown: func(registered bool) bool { return standsDown(b, registered) },
	})
	if err != nil {
		return nil, err
	}
	image := session.Image()
	if err := b.checkFeatures(image); err != nil && !needsMigration(b, image) {
		return nil, err
	}
	if err := checkExposure(ctx, b, exposure.NeedOf(image)); err != nil {
		return nil, err
	}
	if err := b.dirs.CheckMetadata(ctx, b.store, image); err != nil {
		return nil, err
	}
	return session, checkSnapshot(ctx, b, image)
}

// checkSnapshot stops a node on an external etcd that was restored from a snapshot, until `cluster restore --in-place` has
// rewritten the cluster's record. A node that has been down since that snapshot has no evidence of its own (R35).
// Release 0.10.0 did not check this, so a restore counts only after the cluster's upgrade.
func checkSnapshot(ctx context.Context, b *Broker, image *meta.Image) error {
	external, isExternal := b.store.(*etcd.Store)
	cluster, hasCluster := image.Cluster()
	features, hasFeatures := image.Features()
	if !isExternal || b.quorum != nil || !hasCluster || !hasFeatures || image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		return nil
	}
	restoredAfter, err := external.RestoredAfter(ctx)
	if err != nil {
		b.logger.Warn("cannot check whether etcd was restored from a snapshot", "err", err) // a proxy may not serve that
		return nil
	}
	if restoredAfter > max(cluster.ModRevision, features.ModRevision) {
		return explainRollback(fmt.Errorf("%w: etcd was restored from a snapshot", meta.ErrWentBack))
	}
	return nil
}

// refuseHalfRestored stops a node on metadata that has no record of its cluster,
// which a restore writes last.
func (b *Broker) refuseHalfRestored(ctx context.Context) error {
	keys := meta.KeysOf(b.ClusterID())
	kvs, _, err := b.store.Range(ctx, keys.Root())
	if err != nil || len(kvs) == 0 || slices.ContainsFunc(kvs, func(kv meta.KV) bool { return kv.Key == keys.Cluster() }) {
		return err
	}
	return fmt.Errorf("the metadata store holds %d keys of cluster %s and no record of the cluster itself: a restore stopped half-way; run tidemark cluster restore again", len(kvs), b.ClusterID())
}
