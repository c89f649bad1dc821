package switchover

import (
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/mirror/status"
)

// namesKept bounds the partitions, and the groups, that a result names.
const namesKept = 10

// notSwitched returns what this switchover leaves at the source, or nil.
func (s *sides) notSwitched() *meta.NotSwitched {
	if len(s.unmirrored)+len(s.groupsInUse) == 0 {
		return nil
	}
	return &meta.NotSwitched{
		StartID:    s.start,
		Partitions: s.unmirrored[:min(len(s.unmirrored), namesKept)], PartitionCount: len(s.unmirrored),
		Groups: s.groupsInUse[:min(len(s.groupsInUse), namesKept)], GroupCount: len(s.groupsInUse),
	}
}

// reportNotSwitched adds what a switchover leaves at the source to its result. left may be nil.
func reportNotSwitched(st *status.Status, left *meta.NotSwitched) {
	st.LeftBehind = slices.DeleteFunc(st.LeftBehind, func(n verdict.Note) bool {
		return n.Area == verdict.Topics && n.Kind == verdict.Missing // left comes from a newer listing
	})
	st.Add(st.LeftBehindFindings())
	if left == nil {
		return
	}
	st.NotSwitched = &status.NotSwitched{Partitions: left.PartitionCount, Groups: left.GroupCount}
	if left.PartitionCount > 0 {
		st.Add(note.Loss.Of("not-switched").For(fmt.Sprintf("NOT_SWITCHED: the switchover skips %s that the mirror selects "+
			"but has not copied (%s). Their records are only at the source.",
			phrase.Count(left.PartitionCount, "partition"), firstNames(left.Partitions, left.PartitionCount))))
	}
	if left.GroupCount > 0 {
		st.Add(note.Loss.Of("not-switched").
			For(fmt.Sprintf("NOT_SWITCHED: the source's offsets were not written for %s with members in this cluster (%s). "+
				"They continue from their own offsets; to change those, stop the members and run `tidemark group reset-offsets`.",
				phrase.Count(left.GroupCount, "group"), firstNames(left.Groups, left.GroupCount))))
	}
}

func firstNames(names []string, total int) string {
	if total > len(names) {
		return strings.Join(names, ", ") + ", …"
	}
	return strings.Join(names, ", ")
}
