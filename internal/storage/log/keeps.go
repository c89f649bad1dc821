package log

import (
	"sort"

	"tidemark/internal/core/types"
)

// KeepBelow (W) reports whether a log has records below an offset that its retention does not allow it to remove.
// It ignores segment boundaries, which differ between replicas.
func (limits Limits) KeepBelow(l *Log, o types.Offset, now types.Millis) (bool, error) {
	if o <= l.marks.start {
		return false, nil
	}
	rest, err := l.SizeFrom(o)
	if err != nil {
		return false, err
	}
	all, err := l.SizeFrom(l.marks.start)
	if err != nil || all == rest {
		return false, err
	}
	if !l.cfg.Delete || limits.KeepFrom > 0 && o > limits.KeepFrom {
		return true, nil
	}
	if limits.Size && l.cfg.RetentionBytes >= 0 && rest >= l.cfg.RetentionBytes {
		return false, nil
	}
	if !limits.Age || l.cfg.RetentionMs < 0 {
		return true, nil
	}
	oldestKept := sort.Search(int(now), func(at int) bool {
		return limits.Pause.age(types.Millis(at), now) <= l.cfg.RetentionMs
	})
	_, found, err := l.OffsetForTimestamp(types.Millis(oldestKept), o)
	return found, err
}
