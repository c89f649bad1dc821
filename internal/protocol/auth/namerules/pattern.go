// Package namerules maps certificate subjects and Kerberos principals to the user names in
// ACLs, following ssl.principal.mapping.rules and sasl.kerberos.principal.to.local.rules.
package namerules

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/dlclark/regexp2/v2"
)

// pattern is a Java regular expression. Go's own engine has no lookaround and replaces empty
// matches differently, which would change who a client is.
type pattern struct{ anywhere, whole *regexp2.Regexp }

// javaOnly finds syntax that regexp2 would accept with another meaning.
var javaOnly = regexp.MustCompile(`&&|\(\?<\w|\\[QhHRVX]|\[[^\]\\]*\[`)

// noStackLimit keeps a long name from failing a rule that it matches, and so from getting the name of a later rule.
var noStackLimit = regexp2.OptionMaxBacktrackingStackSize(-1)

func compile(expr string) (p pattern, err error) {
	if found := javaOnly.FindString(expr); found != "" {
		return p, fmt.Errorf("%q in the expression %q is not supported; use numbered groups and simple character classes", found, expr)
	}
	if p.anywhere, err = regexp2.Compile(expr, regexp2.RE2, noStackLimit); err == nil {
		p.whole, err = regexp2.Compile(`\A(?:`+expr+`)\z`, regexp2.RE2, noStackLimit)
	}
	return p, err
}

func (p pattern) matches(s string) bool {
	ok, _ := p.whole.MatchString(s) // only a timeout fails, and none is set
	return ok
}

var replacementPart = regexp.MustCompile(`\\.|\$\d+`)

// replace substitutes count matches, or all for -1, using Java's replacement syntax.
func (p pattern) replace(s, replacement string, count int) string {
	out, _ := p.anywhere.ReplaceFunc(s, func(m regexp2.Match) string {
		return replacementPart.ReplaceAllStringFunc(replacement, func(part string) string {
			if part[0] == '\\' {
				return part[1:]
			}
			for end := len(part); end > 1; end-- { // the longest number that is a group
				if n, err := strconv.Atoi(part[1:end]); err == nil && n < m.GroupCount() {
					return m.GroupByNumber(n).String() + part[end:]
				}
			}
			return part
		})
	}, -1, count)
	return out
}

func changeCase(name, flag string) string {
	switch flag {
	case "L":
		return strings.ToLower(name)
	case "U":
		return strings.ToUpper(name)
	}
	return name
}
