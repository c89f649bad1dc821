package metasync

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/internal/mirror/follow/topicconfig"
)

// raiseMinISR makes acks=all need two replicas here by default, once it needs more than one for a topic at the source.
func (syncer *Syncer) raiseMinISR(ctx context.Context, results map[string]topicconfig.Result) error {
	if !slices.ContainsFunc(slices.Collect(maps.Values(results)), topicconfig.Result.HasLowerMinISR) {
		return nil
	}
	link := syncer.link
	return link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		e, exists := image.Mirror(link.Name)
		if !exists || e.Record.Want != meta.WantRunning {
			return nil, nil
		}
		next := inherit.WithSafeMinISR(image)
		if next.Equal(image.Inherited()) {
			return nil, nil
		}
		plan, err := control.InheritBrokerConfigs(image, e, next, link.Node.Me())
		return []meta.Plan{plan}, err
	})
}
