package namerules

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"tidemark/internal/base/properties"
)

// Kerberos is a parsed sasl.kerberos.principal.to.local.rules. A rule receives the realm
// followed by the components of the name.
type Kerberos []func(parts []string) (name string, applies bool)

var (
	kerberosRule = regexp.MustCompile(`^RULE:\[(\d):([^\]]*)\](\([^)]*\))?(s/([^/]*)/([^/]*)/(g?))?/?([LU]?)$`)
	component    = regexp.MustCompile(`\$\d*`)
)

// ParseKerberos parses rules. Empty text means DEFAULT, which accepts only defaultRealm.
func ParseKerberos(text, defaultRealm string) (rules Kerberos, err error) {
	for i, item := range properties.List(cmp.Or(text, "DEFAULT")) {
		rule := func(parts []string) (string, bool) { return parts[1], parts[0] == defaultRealm }
		if item != "DEFAULT" {
			if rule, err = parseKerberosRule(item); err != nil {
				return nil, fmt.Errorf("rule %d: %w", i+1, err)
			}
		}
		rules = append(rules, rule)
	}
	return rules, nil
}

func parseKerberosRule(text string) (func([]string) (string, bool), error) {
	m := kerberosRule.FindStringSubmatch(text)
	if m == nil {
		return nil, errors.New("neither DEFAULT nor RULE:[n:format](pattern)s/from/to/[g][/L|/U]")
	}
	components, format, to, count := int(m[1][0]-'0'), m[2], m[6], 1
	if m[7] == "g" {
		count = -1
	}
	for _, ref := range component.FindAllString(format, -1) {
		if n, err := strconv.Atoi(ref[1:]); err != nil || n > components {
			return nil, fmt.Errorf("%s is not between $0 and $%d", ref, components)
		}
	}
	filter, filterErr := compile(cmp.Or(m[3], ".*"))
	from, fromErr := compile(m[5])
	return func(parts []string) (string, bool) {
		if len(parts) != components+1 {
			return "", false
		}
		name := component.ReplaceAllStringFunc(format, func(ref string) string {
			n, _ := strconv.Atoi(ref[1:])
			return parts[n]
		})
		return changeCase(from.replace(name, to, count), m[8]), filter.matches(name)
	}, errors.Join(filterErr, fromErr)
}

// Map applies the first matching rule to a principal.
func (rules Kerberos) Map(realm string, components []string) (string, error) {
	principal := strings.Join(components, "/") + "@" + realm
	if n := len(components); n < 1 || n > 2 || strings.ContainsAny(strings.Join(components, "")+realm, "/@") {
		return "", fmt.Errorf("%q is not NAME[/HOST]@REALM", principal)
	}
	for _, rule := range rules {
		name, ok := rule(append([]string{realm}, components...))
		if ok && strings.ContainsAny(name, "/@") {
			return "", fmt.Errorf("sasl.kerberos.principal.to.local.rules maps %q to %q, which contains / or @", principal, name)
		}
		if ok {
			return name, nil
		}
	}
	return "", fmt.Errorf("no rule in sasl.kerberos.principal.to.local.rules matches %q", principal)
}
