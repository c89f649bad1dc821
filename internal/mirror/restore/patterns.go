package restore

import (
	"fmt"
	"regexp"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/storage/history"
)

// selection is the topics that a request names. A valid topic name means only that topic, although
// it may contain dots. Anything else is an RE2 expression that matches whole names.
type selection struct {
	names    []string
	patterns []pattern
}

type pattern struct {
	text string
	*regexp.Regexp
}

func parseSelection(words []string) (s selection, err error) {
	for _, word := range words {
		if control.ValidTopicName(word) == nil {
			s.names = append(s.names, word)
			continue
		}
		if _, err := regexp.Compile(word); err != nil {
			return s, fmt.Errorf("%w: %q is neither a topic name nor an RE2 expression, such as 'orders.*': %w", mirrorconfig.ErrSpec, word, err)
		}
		whole, err := regexp.Compile("^(?:" + word + ")$")
		if err != nil {
			return s, fmt.Errorf("%w: %q cannot be matched against whole names: %w", mirrorconfig.ErrSpec, word, err)
		}
		s.patterns = append(s.patterns, pattern{word, whole})
	}
	return s, nil
}

// expand returns the selected names. Every pattern must match one of the topics.
func (s selection) expand(topics []history.Topic) ([]string, error) {
	names := slices.Clone(s.names)
	for _, p := range s.patterns {
		n := len(names)
		for _, t := range topics {
			if p.MatchString(t.Name) {
				names = append(names, t.Name)
			}
		}
		if len(names) == n {
			return nil, fmt.Errorf("%w: the pattern %q matches no topic that was being mirrored at that time; it is an RE2 expression that must match the whole name, such as 'orders.*'", mirrorconfig.ErrSpec, p.text)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// has reports whether the selection names a topic.
func (s selection) has(name string) bool {
	return slices.Contains(s.names, name) || slices.ContainsFunc(s.patterns, func(p pattern) bool { return p.MatchString(name) })
}
