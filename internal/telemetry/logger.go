package telemetry

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
)

// NewLogger makes the process log. Level is debug, info, warn or error; format
// is text or json.
func NewLogger(w io.Writer, level, format string) (*slog.Logger, error) {
	l := new(slog.LevelVar)
	if err := l.UnmarshalText([]byte(strings.ToUpper(level))); err != nil {
		return nil, fmt.Errorf("log level %q: must be debug, info, warn or error", level)
	}
	opts := &slog.HandlerOptions{Level: l}
	switch format {
	case "text":
		return slog.New(leveled{slog.NewTextHandler(w, opts), l}), nil
	case "json":
		return slog.New(leveled{slog.NewJSONHandler(w, opts), l}), nil
	default:
		return nil, fmt.Errorf("log format %q: must be text or json", format)
	}
}

// Discard gives a logger that writes nothing.
func Discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// leveled is a handler whose level can change.
type leveled struct {
	slog.Handler
	level *slog.LevelVar
}

// LevelOf returns the adjustable level of a logger that NewLogger returned; nil for any other.
func LevelOf(logger *slog.Logger) *slog.LevelVar {
	h, _ := logger.Handler().(leveled)
	return h.level
}
