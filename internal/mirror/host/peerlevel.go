package host

import (
	"context"
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/status"
)

// CheckPeerLevel rejects a Tidemark source that is too old to take part in a switchover or failback.
func CheckPeerLevel(ctx context.Context, mirror string, tidemark Source) error {
	client, ok := tidemark.(interface {
		FeatureLevel(ctx context.Context, feature string) (int16, error)
	})
	if !ok {
		return nil
	}
	level, err := client.FeatureLevel(ctx, meta.FeatureMetadata)
	if oldest := meta.SupportedFeatures()[meta.FeatureMetadata].Min; err == nil && level < oldest {
		return fmt.Errorf("mirror %s: the other cluster is at level %d of %s, and a switchover or failback needs %d: %w; "+
			"upgrade that cluster first", mirror, level, meta.FeatureMetadata, oldest, status.ErrState)
	}
	return err
}
