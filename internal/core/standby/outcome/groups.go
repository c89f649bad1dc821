package outcome

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/types"
)

// groupMove sums up a group's changes of position on one topic.
type groupMove struct {
	back, forward, skipped, unread int64
	gained, lost                   int
}

// groupChanges reports each group once for each topic.
func groupChanges(before, after State, facts Facts) (changes []Change) {
	all := slices.AppendSeq(slices.Collect(maps.Keys(before.Offsets)), maps.Keys(after.Offsets))
	slices.SortFunc(all, comparePositions)
	all = slices.Compact(all)
	var m groupMove
	for i, at := range all {
		m.add(at, before, after, facts.Logs[at.TopicPartition])
		if i+1 == len(all) || all[i+1].Group != at.Group || all[i+1].Topic != at.Topic {
			changes, m = append(changes, m.changes(at, facts.ExpireAnyway)...), groupMove{}
		}
	}
	return changes
}

func (m *groupMove) add(at Position, before, after State, log Log) {
	was, had := before.Offsets[at]
	is, has := after.Offsets[at]
	oldStart, _ := before.Topics[at.Topic].span(int(at.Partition))
	start, _ := after.Topics[at.Topic].span(int(at.Partition))
	switch {
	case !has && int(at.Partition) < len(after.Topics[at.Topic].Ends):
		m.lost++
	case !has: // the partition is gone
	case !had:
		m.gained++
	default:
		m.back, m.forward = m.back+between(is, was), m.forward+between(was, is)
		if is <= start { // it is pushed along by the log start
			m.skipped += between(max(was, oldStart, log.Deleted), min(start, log.Shared))
		}
	}
	if has {
		m.unread += between(max(is, start), log.Expired)
	}
}

func (m *groupMove) changes(at Position, expireAnyway bool) (changes []Change) {
	add := func(harm Harm, n int64, noun, format string) {
		if n == 0 {
			return
		}
		c := Change{Kind: KindGroup, Topic: at.Topic, Group: at.Group, Harm: harm, Text: fmt.Sprintf("group %q "+format, at.Group, phrase.Count(n, noun))}
		if noun == "record" {
			c.Offsets = n
		}
		changes = append(changes, c)
	}
	add(GroupPosition, int64(m.lost), "partition", "loses its position on %s")
	add(OlderRecords, m.skipped, "record", "skips up to %s that it has not read")
	unread := UnreadRecords
	if expireAnyway {
		unread = ""
	}
	add(unread, m.unread, "record", "has not read up to %s that retention deletes")
	if m.unread > 0 {
		changes[len(changes)-1].Unread = true
	}
	add("", m.back, "record", "moves back by up to %s")
	add("", max(0, m.forward-m.skipped), "record", "moves forward by up to %s")
	add("", int64(m.gained), "partition", "gets a position on %s")
	return changes
}

// changedGroupSettings returns the settings of after that have another value in before, in order.
func changedGroupSettings(before, after State) (changed []meta.GroupSetting) {
	for key, value := range after.GroupSettings {
		if was := before.GroupSettings[key]; was != value {
			changed = append(changed, meta.GroupSetting{GroupKey: key, Before: cmp.Or(was, "default"), After: cmp.Or(value, "default")})
		}
	}
	slices.SortFunc(changed, func(a, b meta.GroupSetting) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Key, b.Key))
	})
	return changed
}

func groupSettingChanges(before, after State) (changes []Change) {
	for _, s := range changedGroupSettings(before, after) {
		changes = append(changes, Change{Kind: KindSetting, Group: s.Group, Text: fmt.Sprintf("group %q: %s: %s -> %s", s.Group, s.Key, s.Before, s.After)})
	}
	return changes
}

// KeptOffset returns where a group continues after a rebuild if only Kafka knows it: at its
// offset, or at the first record that differs from those that it has read.
func KeptOffset(old, shared, start types.Offset) types.Offset { return max(min(old, shared), start) }
