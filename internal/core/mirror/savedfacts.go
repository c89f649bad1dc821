package mirror

import (
	"tidemark/internal/base/probe"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

var probeFenceUnsaved = probe.New("mirror: the leader epoch of the source's fence waits for the promotion")

// What a leader has seen of the source must reach the metadata within Policy.SeenEvery, so that
// another leader can still say what a failover loses. With Policy.SharesFacts, the owner of the
// machine may save offsets together with those of other partitions and report that with
// FactsSaved. Whatever it does not save in time is written to the partition's record.

// factsWrite is the latest write of facts to the record. No decision depends on it, so copying does not wait for it.
type factsWrite struct {
	pending bool
	count   Ticket
	facts   Facts
}

// ticket differs from the tickets that the phases wait for.
func (w factsWrite) ticket() Ticket { return 1<<63 | w.count }

func (p *Partition) writeFacts(out *Effects) {
	p.save = factsWrite{pending: true, count: p.save.count + 1, facts: p.facts}
	out.add(Propose{Ticket: p.save.ticket(), Purpose: ForSeen, Record: withFacts(p.rec, p.facts), Background: true})
}

func (p *Partition) factsWritten(ev Proposed) {
	if !p.save.pending || ev.Ticket != p.save.ticket() {
		return
	}
	p.save.pending = false
	written := p.save.facts
	if ev.Applied && p.rec.Mirror.SourceSeenAt == written.SeenAt && p.persisted.SeenAt <= written.SeenAt {
		p.persisted, p.unsavedSince = written, written.SeenAt
	}
}

// UnsavedOffsets returns the source's offsets if they have changed and may be saved outside the
// partition's record. The caller fills in the partition's id.
func (p *Partition) UnsavedOffsets() (s meta.SavedOffsets, ok bool) {
	if !p.hasUnsavedFacts() || !p.mayShareFacts() {
		return s, false
	}
	return meta.SavedOffsets{LeaderEpoch: p.rec.LeaderEpoch, After: p.rec.Mirror.SourceSeenAt,
		SourceOffsets: meta.SourceOffsets{Start: p.facts.Start, End: p.facts.End, SeenAt: p.facts.SeenAt}}, true
}

// mayShareFacts is false if a fact has changed that rules read from the record: the source's
// leader epoch, the first accepted fetch, or the log start that identifies a topic without an id.
func (p *Partition) mayShareFacts() bool {
	if !p.policy.SharesFacts || !p.isActive() || !isAdopted(p.rec) {
		return false
	}
	m := p.rec.Mirror
	return m.Copied && p.facts.Copied && p.facts.LeaderEpoch <= m.SourceEpochMax && (!lacksSourceID(p.rec) || p.facts.Start == m.SourceStart)
}

func (p *Partition) factsSaved(s meta.SavedOffsets) {
	if p.rec == nil || p.rec.Mirror == nil || s.After != p.rec.Mirror.SourceSeenAt {
		return // the record has been written since
	}
	m := p.rec.Mirror
	p.persisted = Facts{LeaderEpoch: min(p.facts.LeaderEpoch, m.SourceEpochMax), Start: s.Start, End: s.End, SeenAt: s.SeenAt, Copied: m.Copied}
	p.unsavedSince = s.SeenAt
}

// seenDue reports whether the source's facts must now be written to the record. Those of a
// compacted topic are also written if nothing changed, because their time reveals an absence (R28).
func (p *Partition) seenDue(now types.Millis) bool {
	age := now - p.persisted.SeenAt
	switch {
	case p.save.pending || p.policy.SeenEvery <= 0 || age < p.policy.SeenEvery:
		return false
	case p.policy.Compacted && p.policy.DeleteRetention > 0 && age >= p.policy.DeleteRetention/4:
		return true
	}
	// The first change after a quiet time can wait for the next shared save, unless it shows
	// records that the log does not have yet.
	canWait := now-p.unsavedSince < p.policy.SeenEvery && len(p.lag.sightings) == 0 && (p.mayShareFacts() || p.onlyFenceIsUnsaved())
	return p.hasUnsavedFacts() && !canWait
}

// onlyFenceIsUnsaved reports whether nothing is new but the leader epoch of a switchover's fence.
// That epoch has no records, and the promotion is about to store it.
func (p *Partition) onlyFenceIsUnsaved() bool {
	changed := p.facts
	changed.SeenAt, changed.LeaderEpoch = p.persisted.SeenAt, p.persisted.LeaderEpoch
	if !p.source.Fenced || changed != p.persisted || p.facts.LeaderEpoch == p.persisted.LeaderEpoch {
		return false
	}
	probeFenceUnsaved.Reached()
	return true
}

func (p *Partition) hasUnsavedFacts() bool {
	changed := p.facts
	changed.SeenAt = p.persisted.SeenAt
	return changed != p.persisted
}

// storedFacts returns what the metadata has of the source. saved may be nil.
func storedFacts(m *meta.MirrorState, saved *meta.SavedOffsets) Facts {
	o := m.SourceOffsets(saved)
	return Facts{LeaderEpoch: m.SourceEpochMax, Start: o.Start, End: o.End, SeenAt: o.SeenAt, Copied: m.Copied}
}

// storedByOthers returns the metadata's facts, and whether another leader has stored them since
// this machine last loaded or saved any. It compares no times, because leaders' clocks differ.
func (p *Partition) storedByOthers(m *meta.MirrorState, saved *meta.SavedOffsets) (stored Facts, others bool) {
	stored, known := storedFacts(m, saved), p.persisted
	known.LeaderEpoch = stored.LeaderEpoch
	others = stored != known
	stored.LeaderEpoch = max(stored.LeaderEpoch, p.facts.LeaderEpoch)
	return stored, others
}

// takeOverFacts gives a new leader what its predecessors have stored while it was a follower.
func (p *Partition) takeOverFacts(saved *meta.SavedOffsets) {
	if stored, others := p.storedByOthers(p.rec.Mirror, saved); others {
		p.loadFacts(saved)
		p.facts = stored
	}
}

// FactsAsLeader returns the facts for a promotion. They are the machine's own, unless it has not
// been shown its election yet and a predecessor has stored others. m and saved may be nil.
func (p *Partition) FactsAsLeader(m *meta.MirrorState, saved *meta.SavedOffsets) (f Facts, own bool) {
	if !p.leading && m != nil {
		if stored, others := p.storedByOthers(m, saved); others {
			return stored, false
		}
	}
	return p.facts, true
}
