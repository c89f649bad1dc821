package userimport

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth"
	"tidemark/internal/protocol/auth/jaas"
)

var jaasProperty = regexp.MustCompile(`(?m)^\s*[\w.-]*sasl\.jaas\.config\b`)

func (r *Result) readJAAS(path, text string) error {
	parse := jaas.ParseFile
	if jaasProperty.MatchString(text) {
		parse = jaasInProperties
	}
	sections, err := parse(path, text)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(sections)) {
		// Other sections hold passwords for other systems, such as ZooKeeper.
		isKafka := strings.HasSuffix(name, "KafkaServer") || name == "KafkaClient" || name == "sasl.jaas.config" || strings.HasPrefix(name, "listener.name.")
		for _, e := range sections[name] {
			if !isKafka || !e.Serves(auth.Plain) || e.IsTrue("tokenauth") {
				r.Warnings = append(r.Warnings, fmt.Sprintf("skipped an entry of %q: not a PLAIN or SCRAM login of this Kafka cluster", name))
			} else if err := r.addPasswords(e); err != nil {
				return fmt.Errorf("%s: %q: %w", path, name, err)
			}
		}
	}
	return nil
}

// jaasInProperties returns each sasl.jaas.config of a properties file as a section.
func jaasInProperties(path, text string) (map[string][]jaas.Entry, error) {
	props, err := properties.Parse(path, text)
	providers := properties.Providers{Settings: properties.Map(props)}
	sections := map[string][]jaas.Entry{}
	for _, p := range props {
		if !strings.HasSuffix(p.Key, "sasl.jaas.config") {
			continue
		}
		var e jaas.Entry
		value, err := providers.Expand(p.Value)
		if err == nil {
			e, err = jaas.Parse(value)
		}
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, p.Line, err)
		}
		sections[p.Key] = []jaas.Entry{e}
	}
	return sections, err
}

func (r *Result) addPasswords(e jaas.Entry) (err error) {
	passwords := e.Prefixed("user_")
	if user := e.Options["username"]; user != "" && len(passwords) == 0 {
		passwords[user] = e.Options["password"]
	}
	for user, password := range passwords {
		r.Passwords[user] = password
		for _, mechanism := range []string{auth.ScramSHA256, auth.ScramSHA512} {
			id := ID{user, mechanism}
			if earlier, ok := r.Credentials[id]; ok && !earlier.IsPassword(mechanism, password) {
				return fmt.Errorf("user %q has another password elsewhere in the file; remove one", user)
			}
			if r.Credentials[id], err = auth.NewCredential(mechanism, password); err != nil {
				return fmt.Errorf("user %q: %w", user, err)
			}
		}
	}
	return nil
}
