package verdict

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// namesShown bounds the names in one sentence.
const namesShown = 5

// Names lists the first few names in order and counts the rest. Names with control
// characters are quoted, because clients choose them and terminals print them.
func Names(names []string) string {
	sorted := slices.Compact(slices.Sorted(slices.Values(names)))
	shown := sorted[:min(len(sorted), namesShown)]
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
