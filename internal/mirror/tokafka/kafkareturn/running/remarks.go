package running

import (
	"slices"
	"sync"
)

// remarks are notes that reach the stored operation with its next change. Storing them at once would
// replace the driver, and so interrupt the copy.
type remarks struct {
	mu    sync.Mutex
	lines []string // guarded by mu
}

// Add notes the lines that are new.
func (r *remarks) Add(lines ...string) {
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

func union(list, more []string) []string {
	for _, s := range more {
		if !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}
