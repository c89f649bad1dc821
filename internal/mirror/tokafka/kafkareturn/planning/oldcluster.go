package planning

import (
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// oldClusterTimeout bounds the wait for an old cluster, which may be gone.
const oldClusterTimeout = 5 * time.Second

// findUnfenced finds the topics that the old cluster of a migration still accepts writes to. A cluster that does not
// respond is taken to be lost, and a Tidemark source has fenced itself in its switchover.
func findUnfenced(ctx context.Context, g *gatherer) error {
	rec, f := g.rec, g.facts
	hasFencedItself := rec.Switch != nil && rec.Switch.StartID == rec.StartID && rec.Switch.State == meta.SwitchOrdered
	if f.IsSource() || f.Early || g.request.SkipFence || hasFencedItself {
		return nil
	}
	old, err := g.env.DialWriter(rec.Bootstrap, rec.ClientConfig, rec.SourceClusterID)
	if err != nil {
		return err
	}
	defer old.Close()
	reaching, cancel := clock.WithTimeout(ctx, oldClusterTimeout)
	defer cancel()
	_, err = old.Metadata(reaching, []string{})
	if err != nil && !errors.Is(err, source.ErrAuth) {
		return ctx.Err()
	}
	present, _ := kafkaadmin.Describe(ctx, old, g.topics) // a topic that cannot be read counts as unfenced
	f.Mirror.Unfenced = slices.DeleteFunc(slices.Clone(g.topics), func(name string) bool {
		at := present[name]
		return at.Code == source.CodeUnknownTopicOrPartition || sizefence.IsIntact(at) || planrecord.Has(f.Mirror.Fenced, name)
	})
	return ctx.Err()
}
