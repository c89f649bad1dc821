package mirrorconfig

import (
	"fmt"
	"maps"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/source"
)

// PlanStart fixes the start position of a mirror that is being created.
func PlanStart(rec *meta.MirrorRecord, node config.Mirror) error {
	s, err := SettingsOf(node, rec.Settings)
	if err != nil {
		return err
	}
	at, err := config.ParseStartPosition(s.StartPosition)
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", ErrSpec, err)
	case at == source.Earliest:
		rec.Settings = WithoutStartPosition(rec.Settings)
	case at > rec.CreatedAt:
		return fmt.Errorf("%w: %s %s is in the future; use latest to skip all existing records", ErrSpec, config.StartPositionKey, s.StartPosition)
	default:
		rec.PendingStart = &meta.PendingStart{Timestamp: at}
	}
	return nil
}

// WithoutStartPosition returns a copy of settings without the start position.
func WithoutStartPosition(settings map[string]string) map[string]string {
	settings = maps.Clone(settings)
	delete(settings, config.StartPositionKey)
	return settings
}

// FromEarliest overrides the node's start position: a reverse mirror must not skip records.
func FromEarliest(spec Spec) Spec {
	settings := map[string]string{config.StartPositionKey: "earliest"}
	maps.Copy(settings, WithoutStartPosition(spec.Settings))
	spec.Settings = settings
	return spec
}
