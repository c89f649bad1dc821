package groupsync

import "slices"

// Names returns the mirrored groups that this node coordinates, sorted.
func (g *Syncer) Names() (names []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for name, s := range g.groups {
		if !s.elsewhere {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}
