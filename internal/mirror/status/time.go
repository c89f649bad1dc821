package status

import (
	"strings"
	"time"

	"tidemark/internal/core/types"
)

// TimeText writes a time as --at reads it.
func TimeText(at types.Millis) string {
	return time.UnixMilli(int64(at)).UTC().Format("2006-01-02T15:04:05.000Z07:00")
}

// ParseTime reads an RFC 3339 time, also in lower case or with a space for the T. It rounds down.
func ParseTime(text string) (at types.Millis, ok bool) {
	t, err := time.Parse(time.RFC3339Nano, strings.Replace(strings.ToUpper(strings.TrimSpace(text)), " ", "T", 1))
	return types.Millis(t.UnixMilli()), err == nil
}
