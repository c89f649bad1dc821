package meta

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/types"
)

// StayEntriesMax bounds each list of a Stay, because every new entry rewrites the mirror's record.
const StayEntriesMax = 2000

// AllPartitions stands for every partition of a topic in a DeletedOffset.
const AllPartitions = -1

// Stay records what people have deleted here since a failover, and which ACLs, quotas and configs they have changed.
// A return deletes at Kafka only what is listed here and is still absent from this cluster.
type Stay struct {
	// StartID is the mirror generation that the failover ended.
	StartID string          `json:"startId"`
	Topics  []DeletedTopic  `json:"topics,omitempty"`
	Offsets []DeletedOffset `json:"offsets,omitempty"`
	ACLs    []acl.Binding   `json:"acls,omitempty"`
	Quotas  []QuotaKey      `json:"quotas,omitempty"`
	// Defaults are the dynamic broker configs that have been changed, and that are defaults of topics.
	Defaults []string `json:"defaults,omitempty"`
	// GroupConfigs are the configs of groups that have been set or removed.
	GroupConfigs []GroupKey `json:"groupConfigs,omitempty"`
	// Users are the SCRAM credentials that have been set or removed.
	Users []ScramID `json:"users,omitempty"`
	// Shortened are the topics whose retention has been lowered, and Lengthened those of them in which it has been raised since.
	Shortened  []types.TopicID `json:"shortened,omitempty"`
	Lengthened []types.TopicID `json:"lengthened,omitempty"`
	// Repeats counts the changes during a return that the lists may have had already: deleted offsets and raised retentions.
	Repeats int `json:"repeats,omitempty"`
	// Remaining are the topics that the last return has left here. The stay continues while one of them is writable.
	Remaining []types.TopicID `json:"remaining,omitempty"`
	// Incomplete is set once a list has had no room for an entry.
	Incomplete bool `json:"incomplete,omitempty"`
}

// DeletedTopic is a topic at Kafka whose copy has been deleted here.
type DeletedTopic struct {
	Name    string        `json:"name"`
	KafkaID types.TopicID `json:"kafkaId"`
	// Ends has the log end of each partition at Kafka. Only a plan has them.
	Ends []types.Offset `json:"ends,omitempty"`
	// Failovers says for each partition what had been mirrored from that topic. Only a Stay has them.
	Failovers []FailoverPoint `json:"failovers,omitempty"`
}

// FailoverPoint is the part of a PromotionRecord that outlives its topic. It is zero if nothing was mirrored.
type FailoverPoint struct {
	End   types.Offset      `json:"end,omitempty"`
	Epoch types.LeaderEpoch `json:"epoch,omitempty"`
	At    types.Millis      `json:"at,omitempty"`
}

// Failover returns a partition's FailoverPoint. Kafka can have more partitions than the copy had.
func (t DeletedTopic) Failover(partition int32) FailoverPoint {
	if int(partition) >= len(t.Failovers) {
		return FailoverPoint{}
	}
	return t.Failovers[partition]
}

// DeletedOffset is a group's offset that has been deleted here. Without a topic, it stands for the group itself.
type DeletedOffset struct {
	Group     string `json:"group"`
	Topic     string `json:"topic,omitempty"`
	Partition int32  `json:"partition,omitempty"`
}

// Deletions are what a return deletes at Kafka once that is the primary, apart from records. All lists are sorted.
type Deletions struct {
	Topics []DeletedTopic `json:"topics,omitempty"`
	// Offsets have the values that the plan saw. Groups are deleted if no other offsets are left.
	Offsets []RestoredOffset `json:"offsets,omitempty"`
	Groups  []string         `json:"groups,omitempty"`
	ACLs    []acl.Binding    `json:"acls,omitempty"`
}

// IsEmpty reports whether nothing is to be deleted.
func (d Deletions) IsEmpty() bool { return len(d.Topics)+len(d.Offsets)+len(d.Groups)+len(d.ACLs) == 0 }

// HasTopic reports whether a topic is to be deleted.
func (d Deletions) HasTopic(name string) bool {
	return slices.ContainsFunc(d.Topics, func(t DeletedTopic) bool { return t.Name == name })
}

// CurrentStay returns the changes since the mirror's last failover. It is empty once the mirror has been started again,
// unless a return of only some topics has done that.
func (r *MirrorRecord) CurrentStay() Stay {
	if r.Stay == nil || r.Stay.StartID != r.StartID && len(r.Stay.Remaining) == 0 {
		return Stay{StartID: r.StartID}
	}
	stay := *r.Stay
	stay.StartID = r.StartID
	return stay
}

// IsBetweenReturns reports whether a return has left some of a mirror's topics here, of which this cluster is still the
// primary. The changes that are made here then wait for the next return, and the mirror does not undo them.
func (i *Image) IsBetweenReturns(r *MirrorRecord) bool {
	return r.Stay != nil && slices.ContainsFunc(r.Stay.Remaining, func(id types.TopicID) bool {
		first, _ := i.Partition(id, 0)
		return first != nil && first.Writable
	})
}

// IsStaying reports whether changes are recorded for a mirror's next return.
func (i *Image) IsStaying(r *MirrorRecord) bool {
	return r.Want == WantStopped || i.IsBetweenReturns(r)
}

// UnreturnedChanges returns the changes that a running mirror must not undo.
func (i *Image) UnreturnedChanges(mirror string) Stay {
	if e, exists := i.Mirror(mirror); exists && i.IsBetweenReturns(e.Record) {
		return e.Record.CurrentStay()
	}
	return Stay{}
}

// HasDeleted reports whether the copy of one of Kafka's topics has been deleted here. That still holds after
// a return of other topics has started the mirror again.
func (r *MirrorRecord) HasDeleted(kafkaID types.TopicID) bool {
	return r.Stay != nil && slices.ContainsFunc(r.Stay.Topics, func(t DeletedTopic) bool { return t.KafkaID == kafkaID })
}
