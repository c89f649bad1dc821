package mirror

import (
	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/broker/mirror/topicconfig"
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/log"
)

// Retention returns a function that says which retention limits this node applies to a
// partition. A mirrored partition loses records only when the source deletes them, unless
// the operator chose a limit.
func Retention(image *meta.Image, node *config.Broker) func(types.TopicID, *meta.PartitionRecord) log.Limits {
	policies := map[string]topicconfig.Policy{}
	for e := range image.Mirrors() {
		if settings, err := mirrorconfig.SettingsOf(node.Mirror, e.Record.Settings); err == nil {
			policies[e.ID] = topicconfig.Policy{Node: node, Mirror: settings}
		}
	}
	return func(id types.TopicID, rec *meta.PartitionRecord) log.Limits {
		if t, ok := image.Topic(id); rec == nil || ok && image.IsReturning(t.Record.Name) {
			return log.Limits{}
		}
		if !rec.IsMirror() {
			return log.Limits{Age: true, Size: true}
		}
		policy, known := policies[rec.Mirror.Name]
		t, exists := image.Topic(id)
		if !known || !exists {
			return log.Limits{}
		}
		return log.Limits{Age: policy.Enforces(topicconfig.RetentionMs, t.Record.Configs), Size: policy.Enforces(topicconfig.RetentionBytes, t.Record.Configs)}
	}
}
