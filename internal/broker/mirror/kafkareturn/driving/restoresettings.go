package driving

import (
	"slices"
	"strconv"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
)

// admitBatch raises the limits that a staged batch exceeds, for the copy only.
func admitBatch(settings []meta.ReturnSetting, limits config.Topic, largest int64) []meta.ReturnSetting {
	settings = slices.Clone(settings)
	raise := func(key string, limit int64) {
		if largest <= limit {
			return
		}
		i := slices.IndexFunc(settings, func(s meta.ReturnSetting) bool { return s.Key == key })
		if i < 0 {
			i, settings = len(settings), append(settings, meta.ReturnSetting{Key: key})
		}
		planned, _ := strconv.ParseInt(settings[i].During, 10, 64) // zero if it is not set
		settings[i].During = strconv.FormatInt(max(planned, largest), 10)
	}
	raise(writeback.MaxBytes, int64(limits.MaxMessageBytes))
	raise(writeback.SegmentBytes, int64(limits.SegmentBytes))
	return settings
}
