package cmdenv

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"unicode"
	"unicode/utf8"
)

// Safe returns a writer that escapes control characters other than newline and tab, so that no
// message can drive the terminal. The escapes are valid in JSON strings. A value that must also
// stay on its line needs Escape.
func Safe(w io.Writer) io.Writer { return safeWriter{w} }

// Raw undoes Safe, for binary output and for the program's own cursor movements.
func Raw(w io.Writer) io.Writer {
	if s, ok := w.(safeWriter); ok {
		return s.w
	}
	return w
}

type safeWriter struct{ w io.Writer }

func drivesTerminal(r rune) bool {
	return unicode.IsControl(r) && r != '\n' && r != '\t' || r > unicode.MaxASCII && unicode.Is(unicode.Bidi_Control, r)
}

func (s safeWriter) Write(p []byte) (int, error) {
	var out []byte
	rest := p
	for i := bytes.IndexFunc(rest, drivesTerminal); i >= 0; i = bytes.IndexFunc(rest, drivesTerminal) {
		r, size := utf8.DecodeRune(rest[i:])
		out, rest = fmt.Appendf(out, `%s\u%04x`, rest[:i], r), rest[i+size:]
	}
	if out == nil {
		return s.w.Write(p)
	}
	if _, err := s.w.Write(append(out, rest...)); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Stream passes on what write produces, in whole characters. Safe would miss one that a buffer or the network has
// split between two writes.
func Stream(w io.Writer, write func(io.Writer) error) error {
	whole := &wholeCharacters{w: w}
	err := write(whole)
	_, flushErr := w.Write(whole.held)
	return cmp.Or(err, flushErr)
}

type wholeCharacters struct {
	w io.Writer
	// held is the beginning of a character.
	held []byte
}

func (c *wholeCharacters) Write(p []byte) (int, error) {
	text := append(c.held, p...)
	end := len(text)
	for i := max(len(text)-utf8.UTFMax+1, 0); i < end; i++ {
		if !utf8.FullRune(text[i:]) {
			end = i
		}
	}
	if _, err := c.w.Write(text[:end]); err != nil {
		return 0, err
	}
	c.held = append(text[:0], text[end:]...)
	return len(p), nil
}
