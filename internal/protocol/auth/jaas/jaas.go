// Package jaas parses JAAS login configurations: sasl.jaas.config values and JAAS files.
// Errors never quote the input, because any part of it may be a password.
package jaas

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"tidemark/internal/base/properties"
)

// The login modules of Kafka's mechanisms, without their Java packages.
const (
	Plain    = "PlainLoginModule"
	Scram    = "ScramLoginModule"
	OAuth    = "OAuthBearerLoginModule"
	Kerberos = "Krb5LoginModule"
	IAM      = "IAMLoginModule"
)

// ModuleFor returns the login module of a SASL mechanism, or "" for an unknown mechanism.
func ModuleFor(mechanism string) string {
	return map[string]string{"PLAIN": Plain, "SCRAM-SHA-256": Scram, "SCRAM-SHA-512": Scram, "OAUTHBEARER": OAuth, "GSSAPI": Kerberos, "AWS_MSK_IAM": IAM}[mechanism]
}

// Entry is one login module with its options.
type Entry struct {
	Module  string // class name without its package
	Options map[string]string
}

// Serves reports whether the module can be used with a mechanism. Kafka's two password
// modules are interchangeable.
func (e Entry) Serves(mechanism string) bool {
	want := ModuleFor(mechanism)
	return e.Module == want || e.Module == Plain && want == Scram || e.Module == Scram && want == Plain
}

// IsTrue reports whether a boolean option is set.
func (e Entry) IsTrue(option string) bool { return strings.EqualFold(e.Options[option], "true") }

// Prefixed returns the options that start with prefix, such as "user_", without the prefix.
func (e Entry) Prefixed(prefix string) map[string]string {
	found := map[string]string{}
	for option, value := range e.Options {
		if name, ok := strings.CutPrefix(option, prefix); ok {
			found[name] = value
		}
	}
	return found
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// Encode returns the entry as a sasl.jaas.config value, secrets included.
func (e Entry) Encode() string {
	text := e.Module + " required"
	for _, name := range slices.Sorted(maps.Keys(e.Options)) {
		text += ` "` + escaper.Replace(name) + `"="` + escaper.Replace(e.Options[name]) + `"`
	}
	return text + ";"
}

// Parse reads a sasl.jaas.config value.
func Parse(text string) (Entry, error) {
	s := newScanner(text, "=;")
	e, err := s.entry()
	if err == nil && s.kind != end {
		err = errors.New("text follows the closing semicolon; only one login module is allowed")
	}
	return e, err
}

// ParseFile reads the text of a JAAS file and returns the entries of each section.
func ParseFile(file, text string) (map[string][]Entry, error) {
	s := newScanner(text, "=;{}")
	fail := func(err error) (map[string][]Entry, error) {
		return nil, fmt.Errorf("%s:%d: %w", file, 1+strings.Count(text[:len(text)-len(s.rest)], "\n"), err)
	}
	sections := map[string][]Entry{}
	for s.kind != end {
		name := s.text
		if !s.accept(word) || !s.accept('{') {
			return fail(errors.New("expected a JAAS section such as KafkaServer { ... }"))
		}
		for !s.accept('}') {
			e, err := s.entry()
			if err != nil {
				return fail(err)
			}
			sections[name] = append(sections[name], e)
		}
		s.accept(';')
	}
	return sections, nil
}

func (s *scanner) entry() (Entry, error) {
	e := Entry{Module: s.text[strings.LastIndexByte(s.text, '.')+1:], Options: map[string]string{}}
	if !s.accept(word) || !slices.Contains([]string{"required", "requisite", "sufficient", "optional"}, strings.ToLower(s.text)) {
		return Entry{}, errors.New(`expected a login module and a control flag, such as "PlainLoginModule required"`)
	}
	for s.next(); !s.accept(';'); s.next() {
		if s.kind == end || s.kind == '}' {
			return Entry{}, errors.New("the closing semicolon is missing")
		}
		name := s.text
		if !s.accept(word) || !s.accept('=') || s.kind != word {
			return Entry{}, fmt.Errorf(`option %d is not name="value"; check its quotes`, len(e.Options)+1)
		}
		if !utf8.ValidString(name) || !utf8.ValidString(s.text) {
			return Entry{}, properties.ErrEncoding
		}
		e.Options[name] = s.text
	}
	return e, nil
}
