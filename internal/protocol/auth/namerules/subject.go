package namerules

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// Subject is a parsed ssl.principal.mapping.rules.
type Subject []func(subject string) (name string, applies bool)

var subjectRule = regexp.MustCompile(`^(?:(DEFAULT)|RULE:((?:[^/\\]|\\.)*)/((?:[^/\\]|\\.)*)/([LU]?))\s*(?:,|$)`)

// ParseSubject parses rules. Empty text means DEFAULT.
func ParseSubject(text string) (rules Subject, err error) {
	text = cmp.Or(text, "DEFAULT")
	for {
		if text = strings.TrimLeft(text, ", \t\r\n"); text == "" {
			return rules, nil
		}
		m := subjectRule.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("rule %d is neither DEFAULT nor RULE:pattern/replacement/[LU]", len(rules)+1)
		}
		text = text[len(m[0]):]
		p, err := compile(m[2])
		if err != nil {
			return nil, err
		}
		rules = append(rules, func(subject string) (string, bool) {
			if m[1] != "" {
				return subject, true
			}
			return changeCase(p.replace(subject, m[3], -1), m[4]), p.matches(subject)
		})
	}
}

// Map applies the first matching rule to an RFC 2253 subject.
func (rules Subject) Map(subject string) (string, error) {
	for _, rule := range rules {
		if name, ok := rule(subject); ok {
			return name, nil
		}
	}
	return "", fmt.Errorf("no rule in ssl.principal.mapping.rules matches %q", subject)
}
