package properties

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Map returns the last value of each key, trimmed as Kafka trims settings.
func Map(props []Property) map[string]string {
	m := make(map[string]string, len(props))
	for _, p := range props {
		m[p.Key] = Trim(p.Value)
	}
	return m
}

// Trim removes the leading and trailing characters that Java's String.trim removes.
func Trim(value string) string { return strings.TrimFunc(value, func(r rune) bool { return r <= ' ' }) }

// List splits a comma-separated value and drops empty items.
func List(value string) []string {
	var items []string
	for item := range strings.SplitSeq(value, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

var secretKey = regexp.MustCompile(`(?i)password|passphrase|secret|jaas\.config|\.key$|\.key\.pem$|user\.info|\.token$`)

// IsSecret reports whether a key's value must not be shown, whatever the key's prefix.
func IsSecret(key string) bool { return secretKey.MatchString(key) }

var plainWord = regexp.MustCompile(`^[a-z_]{0,20}$`)

// DisplayKey makes an unrecognized key safe to print. After a missing backslash, the lines
// of an inline private key are parsed as keys.
func DisplayKey(key string) string {
	if !strings.Contains(key, ".") && !plainWord.MatchString(key) {
		return "[hidden]"
	}
	quoted := strconv.QuoteToASCII(key)
	return quoted[1 : len(quoted)-1]
}

// A KeyError attributes a problem to a key, so that a caller can add its file and line.
type KeyError struct {
	Key string
	Err error
}

func (e *KeyError) Error() string { return e.Key + ": " + e.Err.Error() }
func (e *KeyError) Unwrap() error { return e.Err }

// Errorf returns a KeyError.
func Errorf(key, format string, args ...any) error {
	return &KeyError{Key: key, Err: fmt.Errorf(format, args...)}
}

// KeyErrors returns every KeyError that err joins or wraps.
func KeyErrors(err error) (all []*KeyError) {
	switch e := err.(type) {
	case *KeyError:
		return []*KeyError{e}
	case interface{ Unwrap() error }:
		return KeyErrors(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			all = append(all, KeyErrors(inner)...)
		}
	}
	return all
}
