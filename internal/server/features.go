package server

import (
	"context"
	"fmt"
	"time"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/metastore/migration"
)

// checkFeatures refuses to work in a cluster whose feature levels this program doesn't support.
func (b *Broker) checkFeatures(image *meta.Image) error {
	levels, _ := image.FinalizedFeatures()
	if why := b.opts.Features.Refuses(levels); why != "" {
		return fmt.Errorf("%w: %s", control.ErrFeatureLevel, why)
	}
	return nil
}

func needsMigration(b *Broker, image *meta.Image) bool {
	levels, _ := image.FinalizedFeatures()
	_, isDue := migration.Levels(levels, b.opts.Features)
	return isDue
}

func migrate(ctx context.Context, b *Broker) error {
	return migration.Run(ctx, migration.Node{
		Store: b.store, ClusterID: b.ClusterID(), ID: b.cfg.NodeID, DirectoryID: b.dirs.DirectoryID(), Supported: b.opts.Features,
		SessionTimeout: time.Duration(b.cfg.MetadataTTLMs) * time.Millisecond, Logger: b.logger,
	})
}

// Features are the levels that this program supports.
func (b *Broker) Features() meta.Features { return b.opts.Features }

// UpdateFeatures finalizes feature levels, all or none; with dryRun it only says
// whether it could. It returns once this node's image shows them.
func (b *Broker) UpdateFeatures(ctx context.Context, changes []control.FeatureChange, dryRun bool) error {
	return b.session.Plan(ctx, func(i *meta.Image) ([]meta.Plan, error) {
		plan, ok, err := control.UpdateFeatures(i, changes, b.opts.Features, b.session.Me())
		if err != nil || !ok || dryRun {
			return nil, err
		}
		return []meta.Plan{plan}, nil
	})
}
