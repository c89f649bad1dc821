package groupsync

import "tidemark/internal/core/types"

// contactGap is the longest time between two complete listings of the source's groups that is not an outage.
const contactGap types.Millis = 3_600_000

// noteContact records that every broker of the source has listed its groups in a round that began at a time.
func (g *Syncer) noteContact(at types.Millis) {
	if g.link.SourceLoss() != nil {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if at-g.contactUntil > max(contactGap, 2*g.link.Settings().GroupSyncMs) || at < g.contactSince {
		g.contactSince = at
	}
	g.contactUntil = at
}

// Contact implements expiry.Mirror.
func (g *Syncer) Contact() (since, until types.Millis) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.contactSince, g.contactUntil
}

// Dropped implements expiry.Mirror. A group that is listed but could not be read has dropped nothing.
func (g *Syncer) Dropped(group string, tp types.TopicPartition) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	s := g.groups[group]
	if s == nil {
		return g.contactUntil > 0
	}
	_, has := s.source[tp]
	return s.emptied || s.source != nil && !has
}
