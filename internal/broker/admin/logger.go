package admin

import (
	"log/slog"

	"tidemark/internal/broker/api"
	"tidemark/internal/config"
	"tidemark/internal/protocol/wire"
)

// rootLogger is the name of the node's only logger (KIP-412).
const rootLogger = "root"

var logLevels = map[string]slog.Level{
	"TRACE": slog.LevelDebug - 4, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo,
	"WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": slog.LevelError + 4,
}

func (t *Topics) describeLogger() []config.Entry {
	for name, level := range logLevels {
		if t.o.LogLevel != nil && t.o.LogLevel.Level() == level {
			return []config.Entry{{Name: rootLogger, Value: name, Source: config.EntryLogger, Kind: config.KindString}}
		}
	}
	return nil
}

// alterLogger sets the log level until the node restarts.
func (t *Topics) alterLogger(changes []api.ConfigChange, replace, validateOnly bool) error {
	for _, c := range changes {
		if c.Name != rootLogger || t.o.LogLevel == nil {
			return wire.Errorf(wire.ErrInvalidConfig, "Logger %q does not exist: Tidemark has only %s.", c.Name, rootLogger)
		}
		if replace || c.Op != api.ConfigSet {
			return wire.Errorf(wire.ErrInvalidRequest, "The root logger's level can only be set, with IncrementalAlterConfigs.")
		}
		if _, ok := logLevels[*c.Value]; !ok {
			return wire.Errorf(wire.ErrInvalidConfig, "Unknown log level %q: use TRACE, DEBUG, INFO, WARN, ERROR or FATAL.", *c.Value)
		}
	}
	if !validateOnly && len(changes) > 0 {
		t.o.LogLevel.Set(logLevels[*changes[0].Value])
	}
	return nil
}
