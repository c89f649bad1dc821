package history

import (
	"strings"

	"tidemark/internal/core/acl"
)

// Present returns what the history last recorded of the sources: their topic settings, ACLs and log ranges.
// Only Original, Source, SourceACLs, GroupsStale and OpenGap may be called on the result. A nil Store has recorded nothing.
func (s *Store) Present() *Past {
	p := &Past{state: map[string]string{}}
	if s == nil {
		return p
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for key, value := range s.journal.state {
		for _, prefix := range []string{originalKeys, sourceRangeKeys, aclKeys, staleKeys, openGapKeys} {
			if strings.HasPrefix(key, prefix) {
				p.state[key] = value
			}
		}
	}
	return p
}

// SourceACLs returns the ACLs of a mirror's source, and false unless they had recently been read.
func (p *Past) SourceACLs(mirror string) ([]acl.Binding, bool) {
	of := Past{mirror: mirror, state: p.state}
	_, stale := of.Stale(ACLs)
	bindings, known := of.ACLs()
	return bindings, known && !stale
}

// GroupsStale reports whether a mirror's polls of its source's group offsets were failing.
func (p *Past) GroupsStale(mirror string) bool {
	_, stale := (&Past{mirror: mirror, state: p.state}).Stale(Groups)
	return stale
}

// OpenGap returns the gap that a mirror's history was in.
func (p *Past) OpenGap(mirror string) (Gap, bool) { return decodeGap(p.state[openGapKeys+mirror]) }
