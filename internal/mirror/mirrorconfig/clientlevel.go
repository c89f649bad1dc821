package mirrorconfig

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/source"
)

// CheckClientLevel rejects client properties that an older node of the cluster could not connect with.
func CheckClientLevel(props map[string]string, image *meta.Image) error {
	level := image.FeatureLevel(meta.FeatureMetadata)
	if level >= meta.LevelSourceState {
		return nil
	}
	if key := source.NeedsLevel5(props); key != "" {
		return fmt.Errorf("%w: this value of %s needs feature level %d and the cluster is at %d; run tidemark cluster upgrade", ErrSpec, key, meta.LevelSourceState, level)
	}
	return nil
}

// CheckSettingsLevel rejects settings that would stop the mirror on an older node.
func CheckSettingsLevel(settings map[string]string, image *meta.Image) error {
	level := image.FeatureLevel(meta.FeatureMetadata)
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		needed := settingLevels[key]
		if key == "mirror.kept.retention.ms" && strings.TrimSpace(settings[key]) == "-2" {
			needed = meta.LevelRecorded
		}
		if level < needed {
			return fmt.Errorf("%w: %s needs feature level %d and the cluster is at %d; run tidemark cluster upgrade, or set it on the nodes", ErrSpec, key, needed, level)
		}
	}
	return nil
}

var settingLevels = map[string]int16{
	"mirror.max.connections.per.source.broker": meta.LevelSourceState,
	"mirror.retention.bytes":                   meta.LevelSourceState,
	"mirror.retention.ms":                      meta.LevelSourceState,
	"mirror.rpo.ms":                            meta.LevelSourceState,
	"mirror.transaction.sample.ms":             meta.LevelSourceState,
	"mirror.transaction.keep.ids":              meta.LevelCheckedPlans,
	"mirror.transaction.abort.ids":             meta.LevelCheckedPlans,
	"mirror.total.throttle.bytes.per.second":   meta.LevelLongRunning,
	"mirror.check.accept":                      meta.LevelLongRunning,
	"mirror.kept.retention.ms":                 meta.LevelLongRunning,
}
