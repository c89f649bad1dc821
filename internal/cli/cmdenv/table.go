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
	Rows     [][]string
}

// Write prints the table. With wide, each row is one line of all its columns. Otherwise a
// cell that does not fit is shortened, and repeated in full below its row.
func (t Table) Write(w io.Writer, wide bool) error {
	shown := len(t.Columns)
	if t.WideFrom > 0 && !wide {
		shown = t.WideFrom
	}
	rows, widths := append([][]string{t.Columns}, t.Rows...), make([]int, shown)
	for r, row := range rows {
		rows[r] = slices.Clone(row[:shown])
		for i, cell := range rows[r] {
			rows[r][i] = Escape(cell)
			widths[i] = max(widths[i], utf8.RuneCountInString(rows[r][i]))
		}
	}
	if !wide {
		t.narrow(widths)
	}
	var out strings.Builder
	for _, row := range rows {
		below := ""
		for i, cell := range row {
			if runes := []rune(cell); len(runes) > widths[i] {
				below += Wrap("    "+t.Columns[i]+": ", cell)
				cell = string(runes[:widths[i]-1]) + "…"
			}
			if i < shown-1 {
				cell = fmt.Sprintf("%-*s", widths[i]+2, cell)
			}
			out.WriteString(cell)
		}
		out.WriteString("\n" + below)
	}
	_, err := io.WriteString(w, out.String())
	return err
}

// narrow takes from the widest columns until the table fits, or only the headings are left.
func (t Table) narrow(widths []int) {
	total := 2 * (len(widths) - 1)
	for _, w := range widths {
		total += w
	}
	for ; total > Width; total-- {
		widest := -1
		for i, w := range widths {
			if w > max(len(Escape(t.Columns[i])), 1) && (widest < 0 || w > widths[widest]) {
				widest = i
			}
		}
		if widest < 0 {
			return
		}
		widths[widest]--
	}
}

// Wrap breaks text at spaces into lines of at most Width, aligned after a prefix. Words stay whole.
func Wrap(prefix, text string) string {
	var out strings.Builder
	line := prefix
	for i, word := range strings.Split(Escape(text), " ") {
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
