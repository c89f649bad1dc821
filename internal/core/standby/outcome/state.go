// Package outcome describes what a return or a restore does to Kafka: the state before it, the
// state after it, and the difference. The preview shows the difference, and the operation ends
// with a comparison of Kafka against the same state after it.
package outcome

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// State is the part of a Kafka cluster that an operation concerns.
type State struct {
	Topics map[string]Topic
	// Offsets has the position of every group on those topics.
	Offsets map[Position]types.Offset
	// Running marks the groups that have members.
	Running map[string]bool
	// GroupSettings has the configs that are set on the groups whose settings the plan changes.
	GroupSettings map[meta.GroupKey]string
	// ACLs is nil if they have not been read.
	ACLs map[acl.Binding]bool
	// Quotas is nil if they have not been read.
	Quotas map[meta.QuotaKey]string
}

// Topic is a topic at Kafka.
type Topic struct {
	// ID is zero for a topic that has yet to be created.
	ID       types.TopicID
	Replicas int16
	// Own are the settings on the topic. Defaults apply otherwise, as far as they are known.
	Own, Defaults map[string]string
	// Starts and Ends have one offset for each partition.
	Starts, Ends []types.Offset
	// Renumbered is set if a plan gives the records new offsets. Until they are copied, the state has the old ones.
	Renumbered bool
}

// Position names a group's offset on a partition.
type Position struct {
	Group string
	types.TopicPartition
}

// PositionOf returns the position that a planned offset belongs to.
func PositionOf(o meta.RestoredOffset) Position {
	return Position{o.Group, types.TopicPartition{Topic: o.Topic, Partition: o.Partition}}
}

func comparePositions(a, b Position) int {
	return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Setting returns the value in force. known is false for a default that Kafka has not reported.
func (t Topic) Setting(key string) (value string, known bool) {
	if value, own := t.Own[key]; own {
		return value, true
	}
	value, known = t.Defaults[key]
	return value, known
}

// span returns a partition's offsets, which are zero if the topic does not have it.
func (t Topic) span(partition int) (start, end types.Offset) {
	if partition >= len(t.Ends) {
		return 0, 0
	}
	return t.Starts[partition], t.Ends[partition]
}

func (t Topic) withSettings(settings []meta.ReturnSetting) Topic {
	own := map[string]string{}
	maps.Copy(own, t.Own)
	for key, value := range writeback.Values(settings, writeback.After) {
		if value == nil {
			delete(own, key)
		} else {
			own[key] = *value
		}
	}
	t.Own = own
	return t
}

// After returns the state in which a plan leaves Kafka. commits are the offsets that it sets.
func After(before State, plan *meta.Return, commits []meta.RestoredOffset) State {
	after := State{Topics: map[string]Topic{}, Offsets: map[Position]types.Offset{}, ACLs: maps.Clone(before.ACLs), Quotas: maps.Clone(before.Quotas)}
	maps.Copy(after.Topics, before.Topics)
	for i := range plan.Topics {
		t := &plan.Topics[i]
		after.Topics[t.Name] = topicAfter(before.Topics[t.Name], t, plan.Committed())
	}
	for at, offset := range before.Offsets {
		if t := plan.Topic(at.Topic); t == nil || !t.Recreates() { // Kafka deletes offsets with their topic
			after.Offsets[at] = offset
		}
	}
	for _, o := range commits {
		after.Offsets[PositionOf(o)] = o.Offset
	}
	after.GroupSettings = map[meta.GroupKey]string{}
	maps.Copy(after.GroupSettings, before.GroupSettings)
	for _, s := range plan.GroupSettings {
		after.GroupSettings[s.GroupKey] = s.After
	}
	after.changeACLs(plan.ACLs, nil)
	if after.Quotas != nil {
		for _, q := range plan.Quotas {
			after.Quotas[q.QuotaKey] = q.After
		}
	}
	if to := plan.ToSource; to != nil {
		for _, t := range to.Finish {
			after.Topics[t.Name] = after.Topics[t.Name].withSettings(t.Settings)
		}
		after.changeACLs(to.AddACLs, to.RemoveACLs)
	}
	return after
}

func (s State) changeACLs(add, remove []acl.Binding) {
	if s.ACLs == nil {
		return
	}
	for _, b := range add {
		s.ACLs[b] = true
	}
	for _, b := range remove {
		delete(s.ACLs, b)
	}
}

func topicAfter(old Topic, plan *meta.ReturnTopic, copied bool) Topic {
	t := old.withSettings(plan.Settings)
	t.Renumbered = plan.Renumber
	t.ID, t.Starts, t.Ends = plan.KafkaID, slices.Clone(old.Starts), slices.Clone(old.Ends)
	if plan.Recreates() {
		t.Replicas, t.Starts, t.Ends = plan.Replicas, nil, nil
		if !copied {
			t.ID = types.TopicID{}
		}
	}
	for n, p := range plan.Partitions {
		if n == len(t.Ends) {
			t.Starts, t.Ends = append(t.Starts, 0), append(t.Ends, 0)
		}
		if plan.Mode == meta.ModeRewrite {
			t.Starts[n] = 0
		}
		if copied && plan.Renumber {
			p.Trim = 0
		}
		t.Starts[n], t.Ends[n] = max(t.Starts[n], p.Trim, p.Start), p.Goal
		if copied {
			t.Ends[n] = plan.KafkaEnd(n)
		}
	}
	return t
}

// Finished returns the state once the restored topics have their retention and compaction back.
func Finished(after State, plan *meta.Return) State {
	after.Topics = maps.Clone(after.Topics)
	for _, t := range plan.Topics {
		if t.Past != nil {
			after.Topics[t.Name] = after.Topics[t.Name].withSettings(t.Past.Final)
		}
	}
	return after
}

func sortedKeys[V any](sets ...map[string]V) (keys []string) {
	for _, set := range sets {
		keys = slices.AppendSeq(keys, maps.Keys(set))
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
