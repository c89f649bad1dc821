package metasync

import (
	"context"
	"maps"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

// rememberRetention stores the source's retention limits that this standby overrides. Node
// settings can differ, so only the controller's node writes them.
func (syncer *Syncer) rememberRetention(ctx context.Context, topic string, values map[string]string) error {
	return syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		t, ok := image.TopicByName(topic)
		if !ok || !syncer.writesSecurity(image) || maps.Equal(t.Record.SourceRetention, values) {
			return nil, nil
		}
		if follows, promoted := syncer.follows(image, t.ID); !follows || promoted {
			return nil, nil
		}
		return control.SetSourceRetention(image, t, values, syncer.link.Node.Me())
	})
}
