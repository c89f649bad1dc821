package findings

import (
	"fmt"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
)

// List collects sentences in order, each once, with the names that it applies to.
type List struct {
	order []string
	names map[string][]string
	kinds map[string]note.Note
}

// Add adds sentences that need no names.
func (f *List) Add(sentences ...string) {
	if f.names == nil {
		f.names = map[string][]string{}
	}
	for _, s := range sentences {
		if _, seen := f.names[s]; !seen {
			f.order, f.names[s] = append(f.order, s), nil
		}
	}
}

// About adds a sentence with the names that it applies to, unless there are none.
func (f *List) About(sentence string, names ...string) {
	if len(names) > 0 {
		f.Add(sentence)
		f.names[sentence] = append(f.names[sentence], names...)
	}
}

// MoveLast puts the matching sentences after the others, and counts them.
func (f *List) MoveLast(matches func(string) bool) int {
	others := slices.DeleteFunc(slices.Clone(f.order), matches)
	last := slices.DeleteFunc(f.order, func(s string) bool { return !matches(s) })
	f.order = append(others, last...)
	return len(last)
}

// Lines returns the sentences, each followed by its names.
func (f *List) Lines() (lines []string) {
	for _, s := range f.order {
		if names := f.names[s]; len(names) > 0 {
			s += ": " + phrase.Names(names) + "."
		}
		lines = append(lines, s)
	}
	return lines
}

// LinesShown bounds a list of sentences that has one for each topic or group.
const LinesShown = 20

// FirstLines shortens a list of sentences. more is the format that counts the rest.
func FirstLines(lines []string, more string) []string {
	if len(lines) <= LinesShown {
		return lines
	}
	return append(lines[:LinesShown:LinesShown], fmt.Sprintf(more, len(lines)-LinesShown))
}

// Count returns the number of sentences.
func (f *List) Count() int { return len(f.order) }

// Typed adds sentences of one kind to a list.
type Typed struct {
	list *List
	kind note.Note
}

// As gives sentences a code and a severity. The kind's words and subjects, if it has any, are their short form.
func (f *List) As(kind note.Note) Typed {
	if f.kinds == nil {
		f.kinds = map[string]note.Note{}
	}
	return Typed{list: f, kind: kind}
}

// Add is like List.Add.
func (t Typed) Add(sentences ...string) {
	t.list.Add(sentences...)
	for _, s := range sentences {
		t.list.kinds[s] = t.kind
	}
}

// About is like List.About.
func (t Typed) About(sentence string, names ...string) {
	t.list.About(sentence, names...)
	t.list.kinds[sentence] = t.kind
}

// Notes returns the sentences that have a kind.
func (f *List) Notes() (notes []note.Note) {
	for i, line := range f.Lines() {
		sentence := f.order[i]
		if kind, typed := f.kinds[sentence]; typed {
			n := kind.For(sentence)[0]
			n.Details = []string{line}
			if n.Subjects == nil {
				n.Subjects = f.names[sentence]
			}
			notes = append(notes, n)
		}
	}
	return notes
}
