package writeback

import (
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Unfinished lists the restored topics that wait for their final settings, by name. last is the newest restore, or nil.
func Unfinished(last *meta.Return) []meta.UnfinishedTopic {
	if last == nil {
		return nil
	}
	return slices.Clone(last.ToSource.Unfinished)
}

// UnfinishedAfter returns the list once a restore has written its topics or finished earlier ones.
func UnfinishedAfter(r *meta.Return) []meta.UnfinishedTopic {
	list := slices.Clone(r.ToSource.Unfinished)
	for _, t := range r.ToSource.Finish {
		if i, listed := search(list, t.Name); listed {
			left := list[i]
			left.Settings = slices.DeleteFunc(slices.Clone(left.Settings), func(s meta.ReturnSetting) bool { return slices.Contains(t.Settings, s) })
			list = put(list, left)
		}
	}
	for _, t := range r.Topics {
		list = put(list, meta.UnfinishedTopic{Name: t.Name, KafkaID: t.KafkaID, Settings: t.Past.Final})
	}
	return list
}

// Narrow returns the list with a topic's entry replaced by t, which has those of its settings that are still pending.
func Narrow(list []meta.UnfinishedTopic, t meta.UnfinishedTopic) []meta.UnfinishedTopic {
	if _, listed := search(list, t.Name); !listed {
		return list
	}
	return put(slices.Clone(list), t)
}

// put replaces a topic in a sorted list, or removes it if it has no settings.
func put(list []meta.UnfinishedTopic, t meta.UnfinishedTopic) []meta.UnfinishedTopic {
	i, listed := search(list, t.Name)
	if listed {
		list = slices.Delete(list, i, i+1)
	}
	if len(t.Settings) == 0 {
		return list
	}
	return slices.Insert(list, i, t)
}

// PendingOf returns the final settings that the topic with an id is waiting for.
func PendingOf(list []meta.UnfinishedTopic, name string, id types.TopicID) []meta.ReturnSetting {
	i, listed := search(list, name)
	if !listed || list[i].KafkaID != id {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(list[i].Settings), IsStale)
}

func search(list []meta.UnfinishedTopic, name string) (int, bool) {
	return slices.BinarySearchFunc(list, name, func(t meta.UnfinishedTopic, name string) int { return strings.Compare(t.Name, name) })
}

// IsStale reports whether an unfinished topic's setting is one that its predecessor may pass on, or
// has passed on. The restore has not set such a key, and During is the predecessor's value.
func IsStale(s meta.ReturnSetting) bool { return s.Before == "" && !s.EmptyBefore || s.Key == MaxBytes }

// Waiting names the topics whose retention or compaction is still off.
func Waiting(list []meta.UnfinishedTopic) (names []string) {
	for _, t := range list {
		if slices.ContainsFunc(t.Settings, func(s meta.ReturnSetting) bool { return !IsStale(s) }) {
			names = append(names, t.Name)
		}
	}
	return names
}

// SelectUnfinished returns the entries of sorted names, or all if there are none. A topic that is
// not listed may still have the size limit with which a restore has stopped its predecessor's writes.
func SelectUnfinished(list []meta.UnfinishedTopic, names []string) (selected []meta.UnfinishedTopic) {
	if len(names) == 0 {
		return list
	}
	for _, name := range names {
		t := meta.UnfinishedTopic{Name: name, Settings: []meta.ReturnSetting{{Key: MaxBytes}}}
		if i, listed := search(list, name); listed {
			t = list[i]
		}
		selected = append(selected, t)
	}
	return selected
}

// StillPending returns the settings that a topic still has as its restore left them, and the
// keys that somebody has given another value.
func StillPending(settings []meta.ReturnSetting, own map[string]string) (pending []meta.ReturnSetting, changed []string) {
	restarted := own[MaxBytes] == FrozenBytes // without that sign, an earlier value may be the operator's
	for _, s := range settings {
		var present *string
		if value, set := own[s.Key]; set {
			present = &value
		}
		switch {
		case IsApplied(present, Value(s, Before)):
			pending = append(pending, s)
		case restarted && (s.Key == MaxBytes || IsStale(s) && IsApplied(present, Value(s, During))):
			pending = append(pending, s)
		case !IsApplied(present, Value(s, After)):
			changed = append(changed, s.Key)
		}
	}
	return pending, changed
}
