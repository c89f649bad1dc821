package streams

import (
	"slices"

	"tidemark/internal/core/group/membership"
	"tidemark/internal/core/types"
)

// Kafka's key types in __consumer_offsets, each with the type of its Record.Value.
const (
	KindEpoch       int8 = 17 // *Epoch
	KindProfile     int8 = 19 // *Profile
	KindTargetEpoch int8 = 20 // int32
	KindTarget      int8 = 21 // Tasks
	KindPosition    int8 = 22 // *Position
	KindTopology    int8 = 23 // *Topology
)

// Record sets one key of a group, or removes it if Value is nil.
type Record struct {
	membership.Key
	Value any
}

// Epoch is the group epoch, with the inputs whose change raises it.
type Epoch struct {
	Epoch     int32
	TopicHash int64
	// Validated is the topology's epoch while the topics fit it, and otherwise -1.
	Validated int32
	Standbys  int32
	// Time is the record's timestamp.
	Time types.Millis
}

func record(kind int8, member string, value any) Record {
	return Record{membership.Key{Kind: kind, Name: member}, value}
}

// Replay applies a record of the log.
func (g *Group) Replay(r Record) {
	switch r.Kind {
	case KindProfile:
		g.replayProfile(r)
	case KindPosition:
		g.replayPosition(r)
	case KindTopology:
		g.topology, _ = r.Value.(*Topology)
		g.layout = nil
		g.indexInputs()
	}
	if r.Value == nil {
		delete(g.values, r.Key)
	} else {
		g.values[r.Key] = r.Value
	}
}

func (g *Group) replayProfile(r Record) {
	if old := g.members[r.Name]; old != nil {
		g.static.Move(r.Name, old.InstanceID, "")
		delete(g.members, r.Name)
	}
	if p, exists := r.Value.(*Profile); exists {
		g.members[r.Name] = p
		g.static.Move(r.Name, "", p.InstanceID)
	}
}

func (g *Group) replayPosition(r Record) {
	old := g.position(r.Name)
	for _, tasks := range []Tasks{old.Assigned, old.Revoking} {
		for task := range tasks {
			g.holders[task] = slices.DeleteFunc(g.holders[task], func(id string) bool { return id == r.Name })
		}
	}
	if p, exists := r.Value.(*Position); exists {
		for _, tasks := range []Tasks{p.Assigned, p.Revoking} {
			for task := range tasks {
				g.holders[task] = append(g.holders[task], r.Name)
			}
		}
	}
}

func (g *Group) indexInputs() {
	g.readers = map[string]string{}
	if g.topology == nil {
		return
	}
	for _, s := range g.topology.Subtopologies {
		for _, topic := range s.Inputs() {
			g.readers[topic] = s.ID
		}
	}
}

func stored[V any](g *Group, kind int8, member string, absent V) V {
	if v, exists := g.values[membership.Key{Kind: kind, Name: member}].(V); exists {
		return v
	}
	return absent
}

// As in Kafka, a new group is in epoch 1 with an empty assignment.
func (g *Group) epoch() *Epoch      { return stored(g, KindEpoch, "", &Epoch{Epoch: 1, Validated: -1}) }
func (g *Group) targetEpoch() int32 { return stored(g, KindTargetEpoch, "", int32(1)) }

func (g *Group) target(member string) Tasks { return stored(g, KindTarget, member, Tasks{}) }

func (g *Group) position(member string) *Position {
	return stored(g, KindPosition, member, &Position{State: Reconciled})
}

// Records returns the whole group in an order that Kafka can load.
func (g *Group) Records() []Record {
	return g.recordsOf(KindProfile, KindTopology, KindEpoch, KindTarget, KindTargetEpoch, KindPosition)
}

// Tombstones returns the records that remove the group from the log.
func (g *Group) Tombstones() []Record {
	records := g.recordsOf(KindPosition, KindTarget, KindTargetEpoch, KindProfile, KindEpoch, KindTopology)
	for i := range records {
		records[i].Value = nil
	}
	return append(g.Repairs(), records...)
}

func (g *Group) recordsOf(kinds ...int8) (records []Record) {
	names := append(g.memberIDs(), "")
	for _, kind := range kinds {
		for _, name := range names {
			key := membership.Key{Kind: kind, Name: name}
			if value, exists := g.values[key]; exists {
				records = append(records, Record{key, value})
			}
		}
	}
	return records
}
