package consumer

import (
	"tidemark/internal/core/group/membership"
	"tidemark/internal/core/types"
)

// Record is one entry of the group's log: one of the types below. Without a value it
// is a tombstone.
type Record interface {
	// key names what the record sets; a later record of the same key takes its place.
	key() recordKey
}

type recordKey = membership.Key

// IsTombstone reports whether a record takes something away.
func IsTombstone(r Record) bool {
	switch r := r.(type) {
	case EpochRecord:
		return r.Gone
	case ProfileRecord:
		return r.Value == nil
	case TargetEpochRecord:
		return r.Gone
	case TargetRecord:
		return r.Gone
	case PositionRecord:
		return r.Value == nil
	case RegexRecord:
		return r.Value == nil
	}
	return false
}

// EpochRecord sets the group's epoch, and a hash of what it subscribes to (key type 3).
type EpochRecord struct {
	Gone  bool // a tombstone: there is no such group
	Epoch int32
	Hash  int64
	// Time is when it was written, by the wall clock: the record's own time stamp.
	Time types.Millis
}

// ProfileRecord sets what a member says of itself (key type 5).
type ProfileRecord struct {
	Member string
	Value  *Profile
}

// TargetEpochRecord says which epoch of the group the targets are of (key type 6).
type TargetEpochRecord struct {
	Gone  bool
	Epoch int32
}

// TargetRecord sets what a member is to have in the end (key type 7).
type TargetRecord struct {
	Member     string
	Gone       bool
	Partitions []Partition // sorted
}

// PositionRecord sets where a member stands (key type 8).
type PositionRecord struct {
	Member string
	Value  *Position
}

// RegexRecord sets the topics that an expression stood for (key type 16).
type RegexRecord struct {
	Regex string
	Value *Resolved
}

// Resolved are the topics that a regular expression stands for.
type Resolved struct {
	Topics  []string // sorted
	Version int64    // of the topics that it was matched with
	At      types.Millis
}

func (EpochRecord) key() recordKey       { return recordKey{Kind: 3} }
func (r ProfileRecord) key() recordKey   { return recordKey{Kind: 5, Name: r.Member} }
func (TargetEpochRecord) key() recordKey { return recordKey{Kind: 6} }
func (r TargetRecord) key() recordKey    { return recordKey{Kind: 7, Name: r.Member} }
func (r PositionRecord) key() recordKey  { return recordKey{Kind: 8, Name: r.Member} }
func (r RegexRecord) key() recordKey     { return recordKey{Kind: 16, Name: r.Regex} }

// Replay takes a record in the order of the log, or one of the group's own changes.
func (g *Group) Replay(r Record) {
	switch r := r.(type) {
	case EpochRecord:
		g.epoch, g.hash, g.exists, g.since = r.Epoch, r.Hash, !r.Gone, r.Time
	case ProfileRecord:
		g.replayProfile(r)
	case TargetEpochRecord:
		g.targetEpoch = r.Epoch
	case TargetRecord:
		delete(g.targets, r.Member)
		if !r.Gone {
			g.targets[r.Member] = r.Partitions
		}
	case PositionRecord:
		g.replayPosition(r)
	case RegexRecord:
		delete(g.regexes, r.Regex)
		if r.Value != nil {
			g.regexes[r.Regex] = r.Value
		}
	}
}

func (g *Group) replayProfile(r ProfileRecord) {
	m := g.copyOf(r.Member)
	instance := m.InstanceID
	m.Profile, m.profiled = Profile{}, r.Value != nil
	if r.Value != nil {
		m.Profile = *r.Value
	}
	g.static.Move(m.ID, instance, m.InstanceID)
	g.put(m)
}

func (g *Group) replayPosition(r PositionRecord) {
	m := g.copyOf(r.Member)
	for _, set := range []Partitions{m.Assigned, m.Revoking} {
		for p := range set {
			if g.owners[p] == m.ID {
				delete(g.owners, p)
			}
		}
	}
	m.Position = Position{}
	if r.Value != nil {
		m.Position = *r.Value
		for _, set := range []Partitions{m.Assigned, m.Revoking} {
			for p := range set {
				g.owners[p] = m.ID
			}
		}
	}
	g.put(m)
}

// copyOf gives a copy of a member, a fresh one if there is none.
func (g *Group) copyOf(id string) *Member {
	if m := g.members[id]; m != nil {
		c := *m
		return &c
	}
	return &Member{ID: id}
}

// put files a member; one of whom nothing is left is taken out.
func (g *Group) put(m *Member) {
	if !m.profiled && m.State == 0 {
		delete(g.members, m.ID)
		return
	}
	g.members[m.ID] = m
}

// now gives the record that would set a key to what it is.
func (g *Group) now(k recordKey) Record {
	switch k.Kind {
	case 3:
		return EpochRecord{Gone: !g.exists, Epoch: g.epoch, Hash: g.hash, Time: g.since}
	case 6:
		return TargetEpochRecord{Gone: !g.exists, Epoch: g.targetEpoch}
	case 7:
		target, ok := g.targets[k.Name]
		return TargetRecord{Member: k.Name, Gone: !ok, Partitions: target}
	case 16:
		return RegexRecord{Regex: k.Name, Value: g.regexes[k.Name]}
	}
	m := g.members[k.Name]
	if k.Kind == 5 {
		if m == nil || !m.profiled {
			return ProfileRecord{Member: k.Name}
		}
		return ProfileRecord{Member: k.Name, Value: &m.Profile}
	}
	if m == nil || m.State == 0 {
		return PositionRecord{Member: k.Name}
	}
	return PositionRecord{Member: k.Name, Value: &m.Position}
}

// Tombstones are the records that take the group out of the log.
func (g *Group) Tombstones() []Record {
	records := g.Repairs() // also what only a failed write may have brought there
	for _, m := range g.inOrder() {
		records = append(records, PositionRecord{Member: m.ID}, TargetRecord{Member: m.ID, Gone: true}, ProfileRecord{Member: m.ID})
	}
	for _, regex := range sortedKeys(g.regexes) {
		records = append(records, RegexRecord{Regex: regex})
	}
	return append(records, TargetEpochRecord{Gone: true}, EpochRecord{Gone: true})
}

// write changes the group, and has the log told of it.
func (g *Group) write(r Record) {
	if p, ok := r.(PositionRecord); ok && p.Value != nil {
		g.checkFree(p.Member, p.Value)
	}
	g.Write(r)
}

// Drop undoes the changes after a failed write.
func (g *Group) Drop() {
	g.Journal.Drop()
	g.seen = neverSeen
}
