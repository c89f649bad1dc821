package mirrorconfig

import (
	"fmt"

	"tidemark/internal/core/meta"
	"tidemark/internal/source"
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
