package metasync

import (
	"context"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/protocol/source"
	"tidemark/internal/storage/history"
)

// recordOriginal gives the history a topic as the source has it. While a return or a restore
// writes the topic, its settings are temporary and the history keeps the earlier ones.
func (syncer *Syncer) recordOriginal(listed *source.Topic, configs source.TopicConfigs) {
	image := syncer.link.Node.Image()
	local, exists := image.TopicByName(listed.Name)
	e, ok := image.Mirror(syncer.link.Name)
	if !exists || !ok || e.Record.Writing().Topic(listed.Name) != nil {
		return
	}
	syncer.link.Past.SeeOriginal(local.ID, history.Original{Configs: configs.Set, Replicas: topicconfig.ReplicasOf(listed)})
}

// recordAdded records the originals of the topics that are mirrored now and were not before. The next config sync may
// be much later, and a restore to a time before it would not know their settings.
func (syncer *Syncer) recordAdded(ctx context.Context, m *source.Metadata, before, now map[string]topicState) {
	var added []string
	for name, state := range now {
		if last, known := before[name]; !known || last.sourceID != state.sourceID {
			added = append(added, name)
		}
	}
	if len(added) == 0 || !syncer.link.Past.IsOn(syncer.link.Name) {
		return
	}
	listed := topicsByName(m)
	for name, configs := range syncer.sourceConfigs(ctx, added) {
		if configs.err == nil { // the config sync reports the error, and tries again
			syncer.recordOriginal(listed[name], configs.at)
		}
	}
}

// rememberOriginal stores what a return needs to create the topic again. Only the controller's node writes it.
func (syncer *Syncer) rememberOriginal(ctx context.Context, topic string, original *meta.OriginalTopic) error {
	return syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		dropNewerFields(image, original)
		t, ok := image.TopicByName(topic)
		if !ok || !syncer.writesSecurity(image) || t.Record.Original.Equal(original) {
			return nil, nil
		}
		if follows, promoted := syncer.follows(image, t.ID); !follows || promoted {
			return nil, nil
		}
		return control.SetOriginal(image, t, original, syncer.link.Node.Me())
	})
}

// dropNewerFields removes what the previous release cannot decode, while the cluster can still roll back to it.
func dropNewerFields(image *meta.Image, original *meta.OriginalTopic) {
	if image.FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		original.Defaults = nil
	}
}
