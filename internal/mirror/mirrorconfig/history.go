package mirrorconfig

import (
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// HistoryWindow returns a mirror's history settings. Invalid ones, which no command stores, yield the node's.
func HistoryWindow(node config.Mirror, rec *meta.MirrorRecord) config.HistoryWindow {
	settings, _ := SettingsOf(node, rec.Settings)
	window, _ := settings.HistoryWindow()
	return window
}

// DefaultKeptMs is how long a new mirror keeps what it has set aside.
const DefaultKeptMs types.Millis = 7 * 24 * 3600 * 1000

// KeptRetention returns the mirror.kept.retention.ms that is in force. It is -1 for no limit.
func KeptRetention(rec *meta.MirrorRecord, settings *config.Mirror) types.Millis {
	switch {
	case settings.KeptRetentionMs >= -1:
		return settings.KeptRetentionMs
	case rec.DefaultKeptMs > 0:
		return rec.DefaultKeptMs
	}
	return -1
}
