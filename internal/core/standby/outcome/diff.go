package outcome

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// The kinds of change.
const (
	KindNewerLeave  = "newer-records-leave"
	KindOlderLeave  = "older-records-leave"
	KindErased      = "erased-records-return"
	KindExpire      = "records-expire"
	KindStandby     = "standby-records-leave"
	KindPartitions  = "partitions"
	KindReplicas    = "replicas"
	KindSetting     = "setting"
	KindGroup       = "group"
	KindACL         = "acl"
	KindQuota       = "quota"
	KindReaders     = "readers"
	KindDeletion    = "deletion"
	KindDeletedStay = "deleted-records-stay"
)

// Change is one way in which Kafka is different afterwards.
type Change struct {
	Kind  string `json:"kind"`
	Topic string `json:"topic,omitempty"`
	Group string `json:"group,omitempty"`
	// Offsets counts the offsets that are affected.
	Offsets int64 `json:"offsets,omitempty"`
	// Text describes the change without naming the topic.
	Text string `json:"text"`
	// Harm is set if the change blocks the operation until it is accepted.
	Harm Harm `json:"harm,omitempty"`
	// Unread is set if retention deletes records that the group has not read.
	Unread bool `json:"unread,omitempty"`
}

// Difference is all that an operation changes at Kafka, harmful changes first, and what it takes.
type Difference struct {
	Changes []Change `json:"changes"`
	Cost    Cost     `json:"cost"`
}

// Facts are what the two states do not show.
type Facts struct {
	Logs map[types.TopicPartition]Log
	// CopyOf names the original of each topic that is restored under another name.
	CopyOf map[string]string
	// ExpireAnyway is set if retention would delete the expired records without the operation too.
	ExpireAnyway bool
	// Needs are the permissions that must survive a change of ACLs. MayAllowEveryone is set unless
	// Kafka is known to deny access to resources without ACLs.
	Needs            []Need
	MayAllowEveryone bool
	// Splits are the effects on exactly-once applications.
	Splits []Change
	// Deletions are the changes that follow from deletions here, and that the states do not show.
	Deletions []Change
	// Ms and Endless become those of the Cost.
	Ms      types.Millis
	Endless bool
}

// Log relates a partition's records before an operation to those after it.
type Log struct {
	// Shared is the offset up to which both logs have the same records, where both have any.
	Shared types.Offset
	// IsCut is set if Kafka keeps the topic and loses its records from Shared on. IsRewritten is set if it then gets the
	// whole log again.
	IsCut, IsRewritten bool
	// IsFetched is set if Kafka's replicas fetch the records, which takes neither padding nor fillers.
	IsFetched bool
	// Deleted is the offset below which the primary cluster had deleted the records.
	Deleted types.Offset
	// Obsolete is set if the records from Shared on precede a deletion at the primary.
	Obsolete bool
	// Expired is the offset below which the retention in force afterwards deletes the records.
	Expired types.Offset
	// Irreplaceable counts the offsets below Expired that only Kafka has, and that its present retention keeps.
	Irreplaceable int64
	// OnlyAtStandby counts the older offsets that leave the standby's topic although Kafka will not have them.
	// They go to the vault, unless Unsaved is set.
	OnlyAtStandby int64
	Unsaved       bool
	// Bytes is the size of the records to write, and Fillers counts the empty offsets among them.
	Bytes, Fillers int64
}

// Diff computes the difference between two states.
func Diff(before, after State, facts Facts) Difference {
	d := Difference{Changes: append([]Change{}, facts.Splits...)}
	d.Changes = append(d.Changes, facts.Deletions...)
	for _, name := range sortedKeys(after.Topics) {
		old, next := before.Topics[name], after.Topics[name]
		changes := slices.Concat(recordChanges(name, old, next, facts), shapeChanges(old, next), settingChanges(old, next))
		if original, isCopy := facts.CopyOf[name]; isCopy {
			changes = append(changes, readerChanges(after.ACLs, original, name)...)
		}
		for _, c := range changes {
			c.Topic = name
			d.Changes = append(d.Changes, c)
		}
	}
	d.Changes = append(d.Changes, slices.Concat(groupChanges(before, after, facts), groupSettingChanges(before, after), lockouts(before.ACLs, after.ACLs, facts),
		aclChanges(before.ACLs, after.ACLs), quotaChanges(before.Quotas, after.Quotas))...)
	slices.SortStableFunc(d.Changes, func(a, b Change) int { return cmp.Compare(min(len(b.Harm), 1), min(len(a.Harm), 1)) })
	d.Cost = costOf(before, after, facts)
	return d
}

// Unaccepted returns the harmful changes that block the operation.
func (d Difference) Unaccepted(accepted Accepted) []Change {
	return slices.DeleteFunc(slices.Clone(d.Changes), func(c Change) bool { return c.Harm == "" || accepted.Has(c.Harm, c.Topic) })
}

func between(from, to types.Offset) int64 { return int64(max(0, to-from)) }

func recordChanges(name string, old, next Topic, facts Facts) (changes []Change) {
	var newer, older, obsolete, erased, expiring, irreplaceable int64
	standby := map[bool]int64{} // by Unsaved
	for n := range max(len(old.Ends), len(next.Ends)) {
		log := facts.Logs[types.TopicPartition{Topic: name, Partition: int32(n)}]
		oldStart, oldEnd := old.span(n)
		start, end := next.span(n)
		shared := oldEnd
		if next.ID.IsZero() || log.IsCut { // a topic without an id is created
			shared = min(log.Shared, oldEnd)
			if tail := between(max(oldStart, shared), oldEnd); log.Obsolete {
				obsolete += tail
			} else {
				newer += tail
			}
		}
		if next.ID.IsZero() || log.IsRewritten {
			erased += between(start, min(log.Deleted, end))
		}
		older += between(max(oldStart, log.Deleted), min(start, shared))
		obsolete += between(oldStart, min(log.Deleted, start, shared))
		expiring += between(start, log.Expired) - log.Irreplaceable
		irreplaceable += log.Irreplaceable
		standby[log.Unsaved] += log.OnlyAtStandby
	}
	add := func(kind string, harm Harm, offsets int64, format string) {
		if offsets > 0 {
			text := fmt.Sprintf(format, phrase.Count(offsets, "record"))
			changes = append(changes, Change{Kind: kind, Harm: harm, Offsets: offsets, Text: text})
		}
	}
	add(KindOlderLeave, OlderRecords, older, "loses up to %s, which are older than this cluster's; they go to the vault")
	add(KindExpire, OlderRecords, irreplaceable,
		"its new retention or cleanup.policy deletes up to %s, which neither this cluster nor the vault has")
	add(KindStandby, StandbyRecords, standby[true],
		"the standby loses up to %s that only it has; they do NOT go to the vault")
	add(KindStandby, "", standby[false], "the standby loses up to %s that only it has; they go to the vault")
	add(KindErased, ErasedRecords, erased, "gets back up to %s that the source had deleted")
	add(KindNewerLeave, "", newer, "loses up to %s, which are newer; they go to the vault")
	add(KindOlderLeave, "", obsolete, "loses up to %s that have been deleted here; they go to the vault")
	add(KindExpire, "", expiring, "retention deletes up to %s")
	return changes
}

func shapeChanges(old, next Topic) (changes []Change) {
	if old.ID.IsZero() {
		return nil
	}
	if len(old.Ends) != len(next.Ends) {
		changes = append(changes, Change{Kind: KindPartitions, Text: fmt.Sprintf("partitions: %d -> %d", len(old.Ends), len(next.Ends))})
	}
	if old.Replicas != next.Replicas {
		changes = append(changes, Change{Kind: KindReplicas, Text: fmt.Sprintf("replicas: %d -> %d", old.Replicas, next.Replicas)})
	}
	return changes
}

// settingChanges compares the values in force. A new topic is compared with Kafka's defaults.
func settingChanges(old, next Topic) (changes []Change) {
	for _, key := range sortedKeys(old.Own, next.Own) {
		was, is := settingText(old, key), settingText(next, key)
		if !writeback.SameValue(was, is) {
			changes = append(changes, Change{Kind: KindSetting, Text: fmt.Sprintf("%s: %s -> %s", key, was, is)})
		}
	}
	return changes
}

func settingText(t Topic, key string) string {
	value, known := t.Setting(key)
	if !known {
		return "default"
	}
	return cmp.Or(value, `""`)
}

// Summary returns one line for each text, with the topics that it applies to.
func Summary(changes []Change) (lines []string) {
	var texts []string
	topics := map[string][]string{}
	for _, c := range changes {
		if _, seen := topics[c.Text]; !seen {
			texts = append(texts, c.Text)
		}
		topics[c.Text] = append(topics[c.Text], c.Topic)
	}
	for _, text := range texts {
		if strings.Join(topics[text], "") != "" {
			text = phrase.Names(topics[text]) + ": " + text
		}
		lines = append(lines, text)
	}
	return lines
}
