package config

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

const declaredPrefix = "mirrors."

var declaredKey = regexp.MustCompile(`^mirrors\.([^.]+)\.(source|source\.config|topics|exclude|groups|config\..+)$`)

// DeclaredMirror is a mirror that the keys mirrors.NAME.* describe.
type DeclaredMirror struct {
	Name   string
	Source []string
	// SourceConfig is the path of a client properties file, or empty.
	SourceConfig            string
	Topics, Exclude, Groups string
	Settings                map[string]string
}

// keysDeclared documents the keys. It is not among the tables, because NAME is a placeholder.
func keysDeclared() []key {
	return []key{
		{name: "mirrors.NAME.source", own: true, rule: listOf(), doc: "Bootstrap addresses of the source. The node creates and starts the mirror NAME, which has no dots, and applies later changes of these keys when it restarts."},
		{name: "mirrors.NAME.source.config", own: true, rule: text(), doc: "Path of a Kafka client properties file for the source."},
		{name: "mirrors.NAME.topics", own: true, rule: text(), doc: "RE2 expression matching the whole names of topics to mirror. Empty: all."},
		{name: "mirrors.NAME.exclude", own: true, rule: text(), doc: "RE2 expression of topics to exclude."},
		{name: "mirrors.NAME.groups", own: true, rule: text(), doc: "RE2 expression of the groups whose offsets are mirrored. Empty: all."},
		{name: "mirrors.NAME.config.KEY", own: true, rule: text(), doc: "A setting of this mirror, as with mirror create -c KEY=VALUE."},
	}
}

// classifyDeclared rejects unknown keys: a misspelled filter would mirror everything.
func classifyDeclared(s Setting) error {
	if declaredKey.MatchString(s.Key) {
		return nil
	}
	return &RefusedKeyError{Setting: Setting{Key: s.Key, Source: s.Source, File: s.File, Line: s.Line, fromProvider: true},
		Reason: "write mirrors.NAME. followed by source, source.config, topics, exclude, groups or config.KEY, and no dots in NAME"}
}

// DeclaredMirrors returns the declared mirrors in the order of their names.
func (b *Broker) DeclaredMirrors() (mirrors []DeclaredMirror) {
	for _, key := range slices.Sorted(maps.Keys(b.settings)) {
		parts := declaredKey.FindStringSubmatch(key)
		if parts == nil {
			continue
		}
		if len(mirrors) == 0 || mirrors[len(mirrors)-1].Name != parts[1] {
			mirrors = append(mirrors, DeclaredMirror{Name: parts[1], Settings: map[string]string{}})
		}
		switch m, value := &mirrors[len(mirrors)-1], b.settings[key].Value; parts[2] {
		case "source":
			m.Source = splitList(value)
		case "source.config":
			m.SourceConfig = value
		case "topics":
			m.Topics = value
		case "exclude":
			m.Exclude = value
		case "groups":
			m.Groups = value
		default:
			m.Settings[strings.TrimPrefix(parts[2], "config.")] = value
		}
	}
	return mirrors
}
