package config

import (
	"fmt"
	"time"

	"tidemark/internal/core/types"
)

// StartPositionKey is the setting that says where a new mirror starts copying.
const StartPositionKey = "mirror.start.position"

// ParseStartPosition returns the ListOffsets timestamp for a value of StartPositionKey.
func ParseStartPosition(text string) (types.Millis, error) {
	if special, ok := map[string]types.Millis{"latest": -1, "earliest": -2, "earliest-local": -4}[text]; ok {
		return special, nil
	}
	for _, layout := range []string{time.RFC3339, time.DateOnly} {
		if t, err := time.Parse(layout, text); err == nil && t.UnixMilli() >= 0 {
			return types.Millis(t.UnixMilli()), nil
		}
	}
	return 0, fmt.Errorf("%s is %q; use earliest, earliest-local, latest, or a time since 1970 such as 2026-03-01 or 2026-03-01T08:00:00Z", StartPositionKey, text)
}
