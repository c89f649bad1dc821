package status

import (
	"strings"

	"tidemark/internal/core/standby/note"
)

// GroupsAhead says what a failover does if groups would have to reread more than a minute to be safe.
// Without a choice, such a failover is rejected.
type GroupsAhead string

// The choices.
const (
	GroupsReread GroupsAhead = "reread"
	GroupsSkip   GroupsAhead = "skip"
)

// IsValid reports whether the value is a choice, or empty.
func (g GroupsAhead) IsValid() bool { return g == "" || g == GroupsReread || g == GroupsSkip }

// FindingGroupsChoice is the code of the findings that ask for that choice.
const FindingGroupsChoice = "groups-choice"

// GroupsAheadError rejects a failover that needs the choice. It matches ErrState.
type GroupsAheadError struct {
	// Findings have the price and the command of each choice.
	Findings []note.Note
}

func (e GroupsAheadError) Error() string {
	return "groups are ahead of what was copied, so this request has failed nothing over. " +
		strings.Join(note.Messages(e.Findings), " ") + " Choose with --groups-ahead reread or --groups-ahead skip"
}

func (GroupsAheadError) Unwrap() error { return ErrState }
