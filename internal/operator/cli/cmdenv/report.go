package cmdenv

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"strings"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
)

const (
	// reportLines leaves room for an error or a prompt within 20 lines.
	reportLines   = 19
	commandsShown = 5
	// deletedShown is how many topics that a plan deletes are named in full, even if the screen overflows.
	deletedShown = 20
)

var labels = map[note.Severity]string{
	note.Blocker: "BLOCKED:", note.Loss: "LOSS:", note.Warning: "WARNING:", note.Notice: "Note:", note.Detail: "Detail:",
}

// IsBrief reports whether tables and details are left out of a preview or a result.
func (t Target) IsBrief() bool { return t.Output == "table" }

// Report prints a command's result. By default that is its findings. In the other formats it is the value
// or its table, and the findings go to standard error. Without a value, a result is still to follow.
func (t Target) Report(s Streams, notes []note.Note, value any, show func() Table) error {
	w := s.Err
	if t.IsBrief() && value != nil {
		w = s.Out
	}
	text := t.fit(note.Arrange(notes))
	_, err := io.WriteString(w, text)
	switch {
	case err != nil || t.IsBrief() || show == nil:
		return err
	case value == nil:
		return show().Write(s.Err, t.Output == "wide")
	}
	return t.Print(s.Out, value, show)
}

// fit shortens the lists of names until the findings fit a screen. It never leaves a finding out for that.
func (t Target) fit(notes []note.Note) (text string) {
	if !t.IsBrief() {
		return t.render(notes, math.MaxInt32)
	}
	for _, room := range []int{Width, Width / 2, Width / 4, 0} {
		text = t.render(notes, room)
		if strings.Count(text, "\n") <= reportLines {
			break
		}
	}
	return text
}

// render gives each list of names about room columns.
func (t Target) render(notes []note.Note, room int) string {
	var out strings.Builder
	const indent = "         "
	steps := 0
	for _, n := range notes {
		if n.Severity == note.Detail && t.IsBrief() {
			continue
		}
		label := labels[n.Severity]
		if n.Severity.IsStep() {
			steps++
			label = fmt.Sprintf("Step %d:", steps)
		}
		if label != "" {
			label = fmt.Sprintf("%-*s", len(indent), label)
		}
		line := t.sentence(n, room)
		out.WriteString(Wrap(label, line))
		for i, command := range n.Commands {
			if more := len(n.Commands) - i; i == commandsShown && more > 1 && t.IsBrief() {
				fmt.Fprintf(&out, "%s… and %d more; -o wide shows all\n", indent, more)
				break
			}
			out.WriteString(indent + Escape(t.Runnable(command)) + "\n")
		}
		for _, detail := range n.Details {
			repeatsLine := t.Runnable(detail) == line || detail == n.Text+": "+phrase.Names(n.Subjects)+"."
			if !t.IsBrief() && !repeatsLine {
				out.WriteString(Wrap(indent+"- ", t.Runnable(detail)))
			}
		}
	}
	return out.String()
}

func (t Target) sentence(n note.Note, room int) string {
	line := t.Runnable(cmp.Or(n.Text, n.Action))
	deletes := n.Severity == note.Outcome && (n.Code == "rebuild" || n.Code == "replace")
	if deletes && len(n.Subjects) <= deletedShown {
		room = math.MaxInt32
	}
	switch list := names(n.Subjects, room); {
	case deletes && list != strings.Join(n.Subjects, ", "):
		line += ": " + list + " (see -o wide)."
	case len(n.Subjects) > 0:
		line += ": " + list + "."
	case n.Text == "" && !strings.HasSuffix(line, "."):
		line += "."
	}
	if n.Text != "" && n.Action != "" {
		line += " " + t.Runnable(n.Action)
	}
	return line
}

func names(all []string, room int) string {
	for i, name := range all {
		room -= len(name) + len(", ")
		if room < 0 && i > 0 && i < len(all)-1 {
			return fmt.Sprintf("%s and %d more", strings.Join(all[:i], ", "), len(all)-i)
		}
	}
	return strings.Join(all, ", ")
}
