package inherit

import (
	"maps"

	"tidemark/internal/core/meta"
)

// MinISR is the name of both the broker's and the topic's setting.
const MinISR = "min.insync.replicas"

// WithSafeMinISR returns the inherited settings with a min.insync.replicas of 2, for a source that asks for more
// than 1. The source's own value is not copied, because it may suit more replicas than the topics have here.
//
// The settings stay as they are until every partition can spare one replica. Otherwise the loss of one node, or the
// copy to a new replica, would stop writes.
func WithSafeMinISR(image *meta.Image) meta.InheritedConfigs {
	next := image.Inherited()
	for t := range image.Topics() {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record != nil && !suitsTwoInSync(p.Record) {
				return next
			}
		}
	}
	configs := map[string]string{MinISR: "2"}
	maps.Copy(configs, next.Configs)
	next.Configs = configs
	return next
}

// suitsTwoInSync also holds for a local partition with one replica, for which the minimum counts as 1.
// A mirrored one gets more replicas when the cluster grows.
func suitsTwoInSync(p *meta.PartitionRecord) bool {
	return len(p.Replicas)-len(p.Adding) >= 3 || len(p.Replicas) == 1 && !p.IsMirror()
}
