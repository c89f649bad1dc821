package cmdenv

import (
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Width is the number of columns that output fits, except with -o wide.
const Width = 120

// Table is a result as rows; columns from WideFrom on are shown with -o wide only.
type Table struct {
	Columns  []string
	WideFrom int // 0: all columns are always shown
	Limit    int // rows beyond it are shown with -o wide only; 0: no limit
	Omitted  int // rows that only -o wide would have fetched
	Rows     [][]string
	// Usual are the values that are left out below a row, besides "" and "-".
	Usual []string
}

// Write prints the table. With wide, each row is one line of all its columns. Otherwise the
// columns that do not fit go below their row, with their heading. No value is shortened.
func (t Table) Write(w io.Writer, wide bool) error {
	shown := len(t.Columns)
	if t.WideFrom > 0 && !wide {
		shown = t.WideFrom
	}
	hidden := 0
	if t.Limit > 0 && !wide {
		hidden = max(len(t.Rows)-t.Limit, 0)
	}
	rows, widths := append([][]string{t.Columns}, t.Rows[:len(t.Rows)-hidden]...), make([]int, shown)
	for r, row := range rows {
		rows[r] = slices.Clone(row[:shown])
		for i, cell := range rows[r] {
			rows[r][i] = Escape(cell)
			widths[i] = max(widths[i], utf8.RuneCountInString(rows[r][i]))
		}
	}
	inline := 1
	for used := widths[0]; inline < shown; inline++ {
		if used += 2 + widths[inline]; used > Width && !wide {
			break
		}
	}
	var out strings.Builder
	for r, row := range rows {
		for i, cell := range row {
			switch {
			case i < inline-1:
				fmt.Fprintf(&out, "%-*s", widths[i]+2, cell)
			case i == inline-1:
				out.WriteString(cell + "\n")
			case r > 0 && cell != "" && cell != "-" && !slices.Contains(t.Usual, cell):
				out.WriteString(Wrap("    "+t.Columns[i]+": ", cell))
			}
		}
	}
	if hidden += t.Omitted; hidden > 0 {
		fmt.Fprintf(&out, "… and %d more; -o wide shows all\n", hidden)
	}
	_, err := io.WriteString(w, out.String())
	return err
}

// Wrap breaks text at spaces into lines of at most Width, aligned after a prefix. Words, and
// commands in backticks, stay whole.
func Wrap(prefix, text string) string {
	var out strings.Builder
	line := prefix
	for i, word := range wordOrCommand.FindAllString(Escape(text), -1) {
		if i > 0 && utf8.RuneCountInString(line+word) >= Width {
			out.WriteString(line + "\n")
			line = strings.Repeat(" ", len(prefix))
		} else if i > 0 {
			line += " "
		}
		line += word
	}
	return out.String() + line + "\n"
}

// Escape writes control characters as Go escapes, so that a client's name cannot drive the
// terminal or forge a row.
func Escape(text string) string {
	var out strings.Builder
	for _, r := range text {
		if unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) {
			out.WriteString(strings.Trim(strconv.QuoteRuneToASCII(r), "'"))
		} else {
			out.WriteRune(r)
		}
	}
	return out.String()
}
