package jaas

import (
	"regexp"
	"strconv"
	"strings"
)

// Token kinds. A punctuation character is its own kind.
const (
	end byte = iota
	word
	invalid
)

var (
	blank  = regexp.MustCompile(`^(?:[\x00- ]+|//.*|/\*(?s:.*?)\*/)*`)
	quoted = regexp.MustCompile(`(?s)^(?:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*')`)
	escape = regexp.MustCompile(`(?s)\\(?:[0-3][0-7]{2}|[0-7]{1,2}|.)`)
)

// scanner holds the current token.
type scanner struct {
	rest, punctuation string
	kind              byte
	text              string
}

func newScanner(text, punctuation string) *scanner {
	s := &scanner{rest: text, punctuation: punctuation}
	s.next()
	return s
}

// accept moves past the current token if it is of the given kind.
func (s *scanner) accept(kind byte) bool {
	if s.kind != kind {
		return false
	}
	s.next()
	return true
}

func (s *scanner) next() {
	s.rest, s.text = s.rest[len(blank.FindString(s.rest)):], ""
	switch q := quoted.FindString(s.rest); {
	case s.rest == "":
		s.kind = end
	case q != "":
		s.kind, s.text, s.rest = word, escape.ReplaceAllStringFunc(q[1:len(q)-1], unescape), s.rest[len(q):]
	case s.rest[0] == '"', s.rest[0] == '\'', strings.HasPrefix(s.rest, "“"), strings.HasPrefix(s.rest, "‘"):
		s.kind = invalid
	case strings.IndexByte(s.punctuation, s.rest[0]) >= 0:
		s.kind, s.rest = s.rest[0], s.rest[1:]
	default:
		n := strings.IndexAny(s.rest, " \t\r\n\"'"+s.punctuation)
		if n < 0 {
			n = len(s.rest)
		}
		s.kind, s.text, s.rest = word, s.rest[:n], s.rest[n:]
	}
}

// unescape follows java.io.StreamTokenizer.
func unescape(sequence string) string {
	if code, err := strconv.ParseUint(sequence[1:], 8, 8); err == nil {
		return string(rune(code))
	}
	if i := strings.IndexByte("abfnrtv", sequence[1]); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return sequence[1:]
}
