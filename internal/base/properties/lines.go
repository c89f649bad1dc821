package properties

import (
	"fmt"
	"strings"
)

// ParseLines reads the restricted form of generated files such as meta.properties: one
// key=value per line, both trimmed, with no continuations and only the escapes \t, \n and \r.
// Any encoding is accepted. A line without = indicates damage, so it is an error rather than
// an empty value; the entries before it are returned too.
func ParseLines(text string) ([]Property, error) {
	var out []Property
	for i, line := range strings.Split(text, "\n") {
		line = strings.TrimSpace(line)
		if isBlankOrComment(line) {
			continue
		}
		key, value, ok := strings.Cut(line, "=")
		if !ok {
			return out, fmt.Errorf("line %.60q has no =", line)
		}
		out = append(out, Property{Key: strings.TrimSpace(key), Value: unescapeLine(strings.TrimSpace(value)), Line: i + 1})
	}
	return out, nil
}

// Escape writes a value so that Java's Properties reads it back.
func Escape(s string) string {
	return strings.NewReplacer("\\", "\\\\", "=", "\\=", ":", "\\:", "#", "\\#", "!", "\\!", "\n", "\\n", "\r", "\\r").Replace(s)
}

// unescapeLine undoes Escape.
func unescapeLine(s string) string {
	if !strings.Contains(s, "\\") {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '\\' && i+1 < len(s) {
			i++
			switch c = s[i]; c {
			case 'n':
				c = '\n'
			case 'r':
				c = '\r'
			case 't':
				c = '\t'
			}
		}
		b.WriteByte(c)
	}
	return b.String()
}
