// Package phrase writes the counts, lists of names and durations that messages contain.
package phrase

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"tidemark/internal/core/types"
)

// NamesShown bounds the names in one sentence.
const NamesShown = 5

// Names lists the first few names in order and counts the rest. Names with control
// characters are quoted, because clients choose them and terminals print them.
func Names(names []string) string {
	sorted := slices.Compact(slices.Sorted(slices.Values(names)))
	shown := sorted[:min(len(sorted), NamesShown)]
	for i, name := range shown {
		if quoted := strconv.Quote(name); name == "" || quoted[1:len(quoted)-1] != name {
			shown[i] = quoted
		}
	}
	list := strings.Join(shown, ", ")
	if rest := len(sorted) - len(shown); rest > 0 {
		list += fmt.Sprintf(" and %d more", rest)
	}
	return list
}

// Count writes n with a regular noun: "1 topic", "2 topics".
func Count[N ~int | ~int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Span writes a duration in the largest unit that keeps two digits.
func Span(d types.Millis) string {
	switch {
	case d < 10_000:
		return fmt.Sprintf("%d ms", max(d, 0))
	case d < 600_000:
		return fmt.Sprintf("%d s", d/1000)
	case d < 36_000_000:
		return fmt.Sprintf("%d min", d/60_000)
	}
	return fmt.Sprintf("%d h", d/3_600_000)
}

// briefRunes bounds an error quoted in a note.
const briefRunes = 400

// Brief makes an error's text one bounded line without control characters.
func Brief(text string) string {
	runes := []rune(strings.Join(strings.FieldsFunc(text, unicode.IsControl), " "))
	if len(runes) > briefRunes {
		return string(runes[:briefRunes]) + "…"
	}
	return string(runes)
}

// Bytes writes a byte count with a binary unit.
func Bytes(n int64) string {
	const unit = 1024
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	value, units := float64(n)/unit, "KMGTPE"
	for i := range units {
		if value < unit || i == len(units)-1 {
			return fmt.Sprintf("%.1f %ciB", value, units[i])
		}
		value /= unit
	}
	return ""
}
