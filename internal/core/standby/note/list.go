package note

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"tidemark/internal/core/phrase"
)

// Plain returns a note without a code or a rank, for a message that is stored as text.
func Plain(format string, args ...any) Note { return Notice.Of("").Says(format, args...) }

// Explains sets the full message, of which the text and the action are the short form.
func (n Note) Explains(format string, args ...any) Note {
	n.message = fmt.Sprintf(format, args...)
	return n
}

func (n Note) fullMessage() string {
	return cmp.Or(strings.Join(n.Details, " "), n.message, n.Text, n.Action)
}

// Naming returns the full message followed by the names, or nothing if there are none.
func (n Note) Naming(names ...string) []string {
	if len(names) == 0 {
		return nil
	}
	return []string{n.fullMessage() + ": " + phrase.Names(names) + "."}
}

// List has notes in the order in which they were found.
type List []Note

// Add appends notes whose messages need no names.
func (l *List) Add(notes ...Note) { *l = append(*l, notes...) }

// AddFor appends a note with the names that it applies to, unless there are none.
func (l *List) AddFor(n Note, names ...string) {
	if len(names) > 0 {
		n.names = slices.Clone(names)
		l.Add(n)
	}
}

// Gathered returns each note once, with all its names, and with its full message as its details.
// The names are also its subjects, unless it has others.
func (l List) Gathered() (notes []Note) {
	index := map[[3]string]int{}
	for _, n := range l {
		key := [3]string{n.Code, string(n.Severity), n.fullMessage()}
		if i, seen := index[key]; seen {
			notes[i].names = append(notes[i].names, n.names...)
			continue
		}
		index[key] = len(notes)
		n.names = slices.Clip(n.names)
		notes = append(notes, n)
	}
	for i, n := range notes {
		notes[i].Details = []string{n.fullMessage()}
		if len(n.names) > 0 {
			notes[i].Details = n.Naming(n.names...)
		}
		if n.Subjects == nil {
			notes[i].Subjects = n.names
		}
	}
	return notes
}

// Messages returns the full messages.
func (l List) Messages() []string { return Messages(l.Gathered()) }

// MoveRoutineLast puts the routine notes after the others, and counts their messages.
func (l *List) MoveRoutineLast() int {
	others := slices.DeleteFunc(slices.Clone(*l), func(n Note) bool { return n.Routine })
	routine := slices.DeleteFunc(*l, func(n Note) bool { return !n.Routine })
	*l = append(others, routine...)
	return len(routine.Gathered())
}
