// Package note ranks what the preview or the result of an operation has to say.
package note

import (
	"cmp"
	"fmt"
	"slices"
)

// Severity decides where a note is shown.
type Severity string

// The severities, in the order in which they are shown. Those from Fix to Later are the operator's steps.
const (
	Outcome Severity = "outcome"
	Blocker Severity = "blocker"
	Loss    Severity = "loss"
	Warning Severity = "warning"
	Notice  Severity = "notice" // also any message without a rank, such as one that an older release has stored
	Fix     Severity = "fix"    // removes a blocker
	Before  Severity = "before"
	Start   Severity = "start"
	After   Severity = "after"
	Later   Severity = "later"
	Detail  Severity = "detail" // is shown only on request
)

var order = []Severity{Outcome, Blocker, Loss, Warning, Notice, Fix, Before, Start, After, Later, Detail}

// IsStep reports whether notes of this severity are things to do.
func (s Severity) IsStep() bool {
	return slices.Contains([]Severity{Fix, Before, Start, After, Later}, s)
}

// Note is one finding. It reads as "Text: Subjects. Action", or without a text as "Action: Subjects."
type Note struct {
	// Code names the cause. It is empty if the note was made from a plain message.
	Code     string   `json:"code,omitempty"`
	Severity Severity `json:"severity"`
	Text     string   `json:"text,omitempty"`
	// Subjects are the topics, groups or clients concerned.
	Subjects []string `json:"subjects,omitempty"`
	Action   string   `json:"action,omitempty"`
	Commands []string `json:"commands,omitempty"`
	// Details are the full messages that the note stands for.
	Details []string `json:"details,omitempty"`
	// Routine marks a detail that only explains how the operation works.
	Routine bool `json:"-"`

	// List.Gathered makes the details from these.
	message string
	names   []string
}

// Of begins a note.
func (s Severity) Of(code string) Note { return Note{Code: code, Severity: s} }

// Says sets the text.
func (n Note) Says(format string, args ...any) Note {
	n.Text = fmt.Sprintf(format, args...)
	return n
}

// Asks sets the action, and those of its commands that are not empty.
func (n Note) Asks(action string, commands ...string) Note {
	n.Action, n.Commands = action, slices.DeleteFunc(slices.Clone(commands), func(c string) bool { return c == "" })
	return n
}

// About sets the subjects.
func (n Note) About(subjects ...string) Note {
	n.Subjects = subjects
	return n
}

// For returns a note for each message that is not empty. A note without words of its own takes the message's.
func (n Note) For(messages ...string) (notes []Note) {
	for _, message := range messages {
		if message == "" {
			continue
		}
		next := n
		next.Details = []string{message}
		switch {
		case n.Text != "" || n.Action != "":
		case n.Severity.IsStep():
			next.Action = message
		default:
			next.Text = message
		}
		notes = append(notes, next)
	}
	return notes
}

// Messages returns the messages that the notes stand for.
func Messages(notes []Note) (messages []string) {
	for _, n := range notes {
		messages = append(messages, n.Details...)
	}
	return messages
}

// Cover adds a note for each message that none stands for yet. Stored operations have such messages.
func Cover(notes []Note, s Severity, messages ...string) []Note {
	covered := map[string]bool{}
	for _, message := range Messages(notes) {
		covered[message] = true
	}
	return slices.Concat(notes, s.Of("").For(slices.DeleteFunc(slices.Clone(messages), func(m string) bool {
		return covered[m]
	})...))
}

// Has reports whether one of the notes has a code.
func Has(notes []Note, code string) bool {
	return slices.ContainsFunc(notes, func(n Note) bool { return n.Code == code })
}

// wordingsMax is how many notes one cause may have, if their words differ.
const wordingsMax = 3

// Arrange sorts notes by severity, and merges those that differ only in their subjects. If a cause
// still has too many, one note counts all but the first.
func Arrange(notes []Note) []Note {
	type cause struct {
		code     string
		severity Severity
	}
	notes = merge(notes)
	counts, seen := map[cause]int{}, map[cause]bool{}
	for _, n := range notes {
		counts[cause{code: n.Code, severity: n.Severity}]++
	}
	for i, n := range notes {
		c := cause{code: n.Code, severity: n.Severity}
		isProblem := n.Severity != Outcome && n.Severity != Detail && !n.Severity.IsStep()
		if seen[c] && counts[c] > wordingsMax && n.Code != "" && isProblem {
			notes[i].Text, notes[i].Action = fmt.Sprintf("There are %d more of this kind", counts[c]-1), ""
		}
		seen[c] = true
	}
	notes = merge(notes)
	slices.SortStableFunc(notes, func(a, b Note) int {
		return cmp.Compare(slices.Index(order, a.Severity), slices.Index(order, b.Severity))
	})
	return notes
}

// merge also puts the notes of one cause next to each other.
func merge(notes []Note) (merged []Note) {
	index, first := map[[4]string]int{}, map[string]int{}
	for _, n := range notes {
		key := [4]string{n.Code, string(n.Severity), n.Text, n.Action}
		if _, seen := index[key]; !seen {
			index[key] = len(merged)
			merged = append(merged, Note{Code: n.Code, Severity: n.Severity, Text: n.Text, Action: n.Action})
			first[n.Code] = cmp.Or(first[n.Code], len(merged))
		}
		m := &merged[index[key]]
		m.Subjects, m.Commands = append(m.Subjects, n.Subjects...), append(m.Commands, n.Commands...)
		m.Details = append(m.Details, n.Details...)
	}
	for i, m := range merged {
		slices.Sort(m.Subjects)
		merged[i].Subjects, merged[i].Commands = slices.Compact(m.Subjects), slices.Compact(m.Commands)
	}
	slices.SortStableFunc(merged, func(a, b Note) int { return cmp.Compare(first[a.Code], first[b.Code]) })
	return merged
}
