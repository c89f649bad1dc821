package restore

import (
	"cmp"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
	"tidemark/internal/storage/history"
)

// changesOf joins the notices that several nodes have of one change.
func changesOf(notices []history.Notice) []status.DestructiveChange {
	notices = withoutRepeats(notices)
	slices.SortFunc(notices, func(a, b history.Notice) int {
		return cmp.Or(cmp.Compare(a.At, b.At), strings.Compare(a.Subject(), b.Subject()))
	})
	var joined []*history.Notice
	latest := map[string]*history.Notice{}
	for _, n := range notices {
		first := latest[n.Subject()]
		if first == nil || n.At-first.Last > history.JoinWithin {
			joined, latest[n.Subject()] = append(joined, &n), &n
			continue
		}
		first.Before, first.Last = min(first.Before, n.Before), max(first.Last, n.Last)
		for part, size := range n.Sizes {
			first.Sizes[part] = max(first.Sizes[part], size)
		}
	}
	changes := make([]status.DestructiveChange, len(joined))
	for i, n := range joined {
		changes[i] = status.DestructiveChange{At: n.At, Before: n.Before, Kind: n.Kind, Topic: n.Topic, Group: n.Group, Detail: n.Detail, Command: command(*n)}
		for _, size := range n.Sizes {
			changes[i].Size += size
		}
	}
	return changes
}

// withoutRepeats drops what a node noticed after a gap, if another node had noticed it during that gap.
func withoutRepeats(notices []history.Notice) []history.Notice {
	timely := map[string][]history.Notice{}
	for _, n := range notices {
		if !n.Late {
			timely[n.Subject()] = append(timely[n.Subject()], n)
		}
	}
	return slices.DeleteFunc(notices, func(late history.Notice) bool {
		return late.Late && slices.ContainsFunc(timely[late.Subject()], func(n history.Notice) bool {
			return n.Last >= late.Before && n.At <= late.At+history.JoinWithin
		})
	})
}

// markRestored marks the changes, which are sorted by time, that restores at the source have undone. ret may be nil.
func markRestored(changes []status.DestructiveChange, ret *meta.Return) {
	if ret == nil || ret.Phase != meta.ReturnDone {
		return
	}
	to := ret.ToSource
	// An earlier restore is known only by the time that it has restored, so it counts only for the next change.
	earlier := map[string]types.Millis{}
	for _, t := range slices.Backward(to.Replaced) { // the newest of a name comes first
		earlier[t.Name] = t.At
	}
	for i, c := range changes {
		hasGroup := slices.ContainsFunc(to.Offsets, func(o meta.RestoredOffset) bool { return o.Group == c.Group })
		switch at, wasReplaced := earlier[c.Topic]; {
		case c.At > ret.StartedAt:
		case (ret.Topic(c.Topic) != nil || hasGroup) && to.At <= c.Before:
			changes[i].RestoredTo = to.At
		case wasReplaced && at <= c.Before:
			changes[i].RestoredTo = at
			delete(earlier, c.Topic)
		}
	}
}
