package driving

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"tidemark/internal/core/phrase"
)

// remarks are notes that reach the stored operation with its next change. Storing them at once would
// replace the driver, and so interrupt the copy.
type remarks struct {
	mu       sync.Mutex // guards the following
	lines    []string
	reverted []string // the keys that somebody else has changed
}

func (r *remarks) add(lines ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = union(r.lines, lines)
}

// after returns the stored notes, followed by the remarks that they lack.
func (r *remarks) after(notes []string) []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return union(slices.Clip(notes), r.lines)
}

// noteReverted adds one remark for each key, however often it is changed.
func (r *remarks) noteReverted(key string, on []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.reverted, key) {
		r.reverted = append(r.reverted, key)
		r.lines = append(r.lines,
			fmt.Sprintf("Somebody else changed %s of %s at Kafka during the copy. If that is a topic operator, "+
				"pause it: it will change the setting again, and Kafka may then delete records.", key, phrase.Names(on)))
	}
}

func (r *remarks) revertedKeys() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.reverted, ", ")
}

func union(list, more []string) []string {
	for _, s := range more {
		if !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}
