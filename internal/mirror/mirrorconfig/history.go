package mirrorconfig

import (
	"tidemark/internal/config"
	"tidemark/internal/core/meta"
)

// HistoryWindow returns a mirror's history settings. Invalid ones, which no command stores, yield the node's.
func HistoryWindow(node config.Mirror, rec *meta.MirrorRecord) config.HistoryWindow {
	settings, _ := SettingsOf(node, rec.Settings)
	window, _ := settings.HistoryWindow()
	return window
}
