package mirror

import (
	"log/slog"

	"tidemark/internal/core/types"
)

// RecordNodeEvent adds an event that concerns no single mirror or partition to the node's
// event log, and logs it.
func (m *Mirrors) RecordNodeEvent(kind, message string, warning bool) {
	m.events.add(slog.New(slog.DiscardHandler), Event{At: m.o.Node.Now(), Kind: kind, Partition: -1, From: types.NoOffset, To: types.NoOffset, Message: message})
	level := slog.LevelInfo
	if warning {
		level = slog.LevelWarn
	}
	m.log.Log(m.ctx, level, message, "kind", kind)
}
