package share

import (
	"tidemark/internal/core/group/consumer"
	"tidemark/internal/core/types"
)

// Record is what the offsets topic keeps of a group: an EpochRecord or a MemberRecord.
type Record interface{ record() }

// EpochRecord stores the group and its epoch, or removes the group.
type EpochRecord struct {
	Epoch int32
	Gone  bool
}

// MemberRecord stores a member, or removes it if Profile is nil.
type MemberRecord struct {
	ID      string
	Profile *Profile
}

func (EpochRecord) record()  {}
func (MemberRecord) record() {}

// Unstored returns the records that the log lacks for the group and the named members.
func (g *Group) Unstored(members ...string) (records []Record) {
	for _, id := range members {
		switch m := g.members[id]; {
		case m == nil:
			records = append(records, MemberRecord{ID: id})
		case m.stored != m.Profile:
			records = append(records, MemberRecord{ID: id, Profile: m.Profile})
		}
	}
	if !g.IsStored() || g.storedEpoch != g.epoch {
		g.epoch = max(g.epoch, emptyEpoch)
		records = append(records, EpochRecord{Epoch: g.epoch})
	}
	return records
}

// Stored notes that a result of Unstored is durable.
func (g *Group) Stored(r Record) {
	switch r := r.(type) {
	case EpochRecord:
		g.storedEpoch = r.Epoch
	case MemberRecord:
		if m := g.members[r.ID]; m != nil {
			m.stored = r.Profile
		}
	}
}

// IsStored reports whether the log has the group's EpochRecord.
func (g *Group) IsStored() bool { return g.storedEpoch > 0 }

// Replay applies a record of the log.
func (g *Group) Replay(r Record) {
	switch r := r.(type) {
	case EpochRecord:
		g.epoch, g.storedEpoch = r.Epoch, r.Epoch
	case MemberRecord:
		if r.Profile == nil {
			delete(g.members, r.ID)
		} else {
			g.add(&Member{ID: r.ID, Profile: r.Profile, stored: r.Profile})
		}
	}
}

// Loaded ends the replay. Sessions restart, and each member gets its assignment again.
func (g *Group) Loaded(now types.Millis, s Settings, topics consumer.Topics) {
	for _, m := range g.members {
		m.Epoch, m.deadline = g.epoch, now+s.SessionTimeout
		m.renewedAt = now
	}
	if len(g.members) > 0 {
		g.assign(topics)
	}
}
