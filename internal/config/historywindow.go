package config

import (
	"fmt"
	"strconv"
	"strings"

	"tidemark/internal/core/types"
)

// HistoryWindow says how far back the history of a mirror's topics should reach.
type HistoryWindow struct {
	Default types.Millis
	topics  []topicWindow
}

type topicWindow struct {
	name   string
	prefix bool
	ms     types.Millis
}

// HistoryWindow parses mirror.history.ms and mirror.history.topics.
func (m *Mirror) HistoryWindow() (HistoryWindow, error) {
	w := HistoryWindow{Default: m.HistoryMs}
	for _, rule := range m.HistoryTopics {
		name, text, _ := strings.Cut(rule, "=")
		ms, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
		if name = strings.TrimSpace(name); err != nil || ms < 0 || name == "" {
			return w, fmt.Errorf("mirror.history.topics: %q is not of the form TOPIC=MILLISECONDS", rule)
		}
		name, prefix := strings.CutSuffix(name, "*")
		w.topics = append(w.topics, topicWindow{name, prefix, types.Millis(ms)})
	}
	return w, nil
}

// Of returns the window of one topic.
func (w HistoryWindow) Of(topic string) types.Millis {
	for _, t := range w.topics {
		if topic == t.name || t.prefix && strings.HasPrefix(topic, t.name) {
			return t.ms
		}
	}
	return w.Default
}

// Longest returns the longest window that any topic can have.
func (w HistoryWindow) Longest() types.Millis {
	longest := w.Default
	for _, t := range w.topics {
		longest = max(longest, t.ms)
	}
	return longest
}
