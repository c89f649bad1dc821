package log

import "tidemark/internal/core/types"

// Pause is a period that does not count towards any age. The zero value is an empty one.
type Pause struct{ From, To types.Millis }

// age returns the time from since to now that lies outside the pause.
func (p Pause) age(since, now types.Millis) types.Millis {
	return now - since - max(min(now, p.To)-max(since, p.From), 0)
}
