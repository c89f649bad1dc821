package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tidemark/internal/base/properties"
)

const ownPrefix = "TIDEMARK_"

var (
	// serviceLink matches the variables that Kubernetes injects for each service.
	serviceLink = regexp.MustCompile(`^\w+(_SERVICE_HOST=|_SERVICE_PORT(_\w+)?=|_PORT_\d+_(TCP|UDP|SCTP)\w*=|_PORT=(tcp|udp|sctp)://)`)
	jaasOption  = regexp.MustCompile(`^KAFKA_OPTS=(?s:.*)-Djava\.security\.auth\.login\.config==?["']?([^\s"']+)`)
	variableKey = strings.NewReplacer("___", "-", "__", "_", "_", ".")
)

// FromEnvironment returns the settings in TIDEMARK_* variables, after those in KAFKA_* and
// KAFKA_CFG_* if kafka is set. environ has the form of os.Environ.
func FromEnvironment(environ []string, kafka bool) (settings []Setting) {
	prefixes := []string{ownPrefix}
	if kafka {
		prefixes = []string{"KAFKA_", "KAFKA_CFG_", ownPrefix}
	}
	for _, prefix := range prefixes {
		for _, variable := range slices.Sorted(slices.Values(environ)) {
			name, value, _ := strings.Cut(variable, "=")
			rest, ok := strings.CutPrefix(name, prefix)
			if !ok || strings.HasPrefix(rest, "CFG_") || serviceLink.MatchString(variable) {
				continue
			}
			key := variableKey.Replace(strings.ToLower(rest))
			if m := jaasOption.FindStringSubmatch(variable); m != nil {
				key, value = jaasFileKey, m[1]
			}
			if prefix != ownPrefix || inKnownNamespace(key) {
				settings = append(settings, Setting{Key: key, Value: value, Source: SourceEnvironment, File: name})
			}
		}
	}
	return settings
}

// inKnownNamespace separates settings, even misspelled ones, from variables such as TIDEMARK_API.
func inKnownNamespace(name string) bool {
	first, _, _ := strings.Cut(name, ".")
	return properties.IsProviderKey(name) || declaredKey.MatchString(name) || slices.ContainsFunc(tables(), func(k key) bool {
		return strings.HasPrefix(k.name+".", first+".") || misspellsSecurityKey(name, k.name)
	})
}

// Expand resolves config provider references in settings, which are in rising precedence. It
// omits those that fail. It is separate from Resolve, which also sees values sent to the API.
func Expand(settings []Setting) (expanded []Setting, errs error) {
	providers := properties.Providers{Settings: map[string]string{}}
	last := map[string]int{}
	for i, s := range settings {
		providers.Settings[s.Key], last[s.Key] = properties.Trim(s.Value), i
	}
	for i, s := range settings {
		if last[s.Key] != i {
			continue
		}
		_, _, base := splitListenerKey(s.Key)
		value, err := providers.Expand(s.Value)
		if _, used := keyIndex()[base]; err != nil && (used || strings.HasPrefix(s.Key, declaredPrefix)) {
			errs = errors.Join(errs, fmt.Errorf("%s: %s: %w", s.Where(), s.Key, err))
			continue
		}
		s.Value, s.fromProvider = value, value != s.Value
		expanded = append(expanded, s)
	}
	return expanded, errs
}
