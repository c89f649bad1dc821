package restore

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"tidemark/internal/core/types"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/status"
)

// ParseTime reads an RFC 3339 time or a duration before now. It rounds down.
func ParseTime(text string, now types.Millis) (at types.Millis, fault string) {
	text = strings.TrimSpace(text)
	if at, ok := status.ParseTime(text); ok {
		return at, ""
	}
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		return types.Millis(time.UnixMilli(int64(now)).Add(-ago).UnixMilli()), ""
	}
	if _, err := time.Parse("2006-01-02T15:04:05", strings.Replace(text, " ", "T", 1)); err == nil {
		return 0, "has no time zone: add Z, or an offset such as +02:00"
	}
	return 0, "is neither an RFC 3339 time, such as 2026-01-31T09:30:00Z, nor a duration, such as 90m"
}

// resolve returns the time that text names, if the history of the topics has it.
func (all survey) resolve(text string, topics []string) (types.Millis, error) {
	if all.To == 0 {
		return 0, outOfReach{error: fmt.Errorf("mirror %s has no history: %w. %s", all.Mirror, status.ErrState, strings.Join(all.Incomplete, " "))}
	}
	from, subject := all.earliest, "the history"
	for _, name := range topics {
		t, ok := all.topic(name)
		if !ok {
			return 0, outOfReach{error: fmt.Errorf("%w: mirror %s has no history of topic %q; `tidemark mirror history %s --topics` lists those that have one", mirrorconfig.ErrSpec, all.Mirror, name, all.Mirror)}
		}
		if t.From > from {
			from, subject = t.From, "the history of "+name
		}
	}
	at, fault := ParseTime(text, all.Now)
	gap, inGap := all.gapAt(at)
	switch {
	case fault != "":
	case at > all.latest:
		fault = "is in the future"
	case at < from:
		fault = "is too long ago"
	case inGap && gap.From < from && gap.To > 0:
		fault, from = "lies in a gap at the beginning of the history", gap.To
	case inGap:
		return 0, outOfReach{inGap: true, error: fmt.Errorf("%w: the time %q lies in a gap of the history, because %s", mirrorconfig.ErrSpec, text, strings.Join(append([]string{gapAdvice(gap)}, all.Incomplete...), ". "))}
	default:
		return at, nil
	}
	err := fmt.Errorf("%w: the time %q %s; %s reaches from %s to %s", mirrorconfig.ErrSpec, text, fault, subject, status.TimeText(from), status.TimeText(all.To))
	if at > 0 && at < from {
		return 0, outOfReach{error: err}
	}
	return 0, err
}

func (all survey) topic(name string) (status.HistoryTopic, bool) {
	i, found := slices.BinarySearchFunc(all.Topics, name, func(t status.HistoryTopic, name string) int { return strings.Compare(t.Topic, name) })
	if !found {
		return status.HistoryTopic{}, false
	}
	return all.Topics[i], true
}
