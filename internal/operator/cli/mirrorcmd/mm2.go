package mirrorcmd

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/protocol/source"
)

// What becomes of a line of a MirrorMaker 2 configuration.
const (
	mm2Carried  = "CARRIED"
	mm2Needless = "NEEDLESS" // there is nothing that it would have to say here
	mm2Lost     = "LOST"     // it means something, and there is no counterpart
	mm2Other    = "OTHER"    // it is about another flow, or the target cluster
)

// mm2Line is one property of the file and what became of it.
type mm2Line struct {
	Line int    `json:"line"` // 0: a default of MirrorMaker's that the file doesn't say
	Key  string `json:"key"`
	Fate string `json:"fate"`
	Why  string `json:"why"`

	raw, value string // before and after provider references are resolved
	unresolved error
	clientKey  string // the key without its prefixes, if it is the source client's
	ignored    bool   // a connector does not read it, so it has no value
}

// mm2Import is a MirrorMaker 2 flow as a mirror.
type mm2Import struct {
	Flow  string            `json:"flow"`
	Spec  mirrorconfig.Spec `json:"spec"`
	Lines []mm2Line         `json:"lines"`

	client *source.ClientFile
}

// mm2File is a configuration at work.
type mm2File struct {
	props    []mm2Line
	clusters []string
	from, to string // aliases of the flow
	spec     mirrorconfig.Spec
	err      error

	connector bool
	providers properties.Providers
}

// importMM2 makes a mirror of one flow ("a->b") of a configuration; an empty flow means the only one that is enabled.
func importMM2(file, flow, name string) (*mm2Import, error) {
	f, err := readMM2(file, flow)
	if err != nil {
		return nil, err
	}
	f.spec = mirrorconfig.Spec{Name: cmp.Or(name, f.from), Local: true, Settings: map[string]string{}}
	for i := range f.props {
		f.props[i].Fate, f.props[i].Why = f.fate(&f.props[i])
	}
	client, err := f.resolveClient(file)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", cmdenv.ErrUsage, errors.Join(err, f.err))
	}
	f.defaults()
	if f.err != nil {
		return nil, fmt.Errorf("%s: %w", file, f.err)
	}
	if len(f.spec.Bootstrap) == 0 && f.connector {
		return nil, fmt.Errorf("%s: there is no source.cluster.bootstrap.servers", file)
	}
	if len(f.spec.Bootstrap) == 0 {
		return nil, fmt.Errorf("%s: there is no %s.bootstrap.servers", file, f.from)
	}
	return &mm2Import{Flow: f.from + "->" + f.to, Spec: f.spec, Lines: f.props, client: client}, nil
}

// value gives a property, the last one if it is there more than once.
func (f *mm2File) value(key string) string {
	for _, p := range slices.Backward(f.props) {
		if p.Key == key {
			return p.value
		}
	}
	return ""
}

// isFlow distinguishes "a->b" from a setting of that flow, such as "a->b.emit.heartbeats".
func (f *mm2File) isFlow(name string) bool {
	_, to, ok := strings.Cut(name, "->")
	return ok && (slices.Contains(f.clusters, to) || !strings.Contains(to, "."))
}

// choose finds the flow.
func (f *mm2File) choose(flow string) error {
	var enabled []string
	for _, p := range f.props {
		if name, ok := strings.CutSuffix(p.Key, ".enabled"); ok && f.isFlow(name) && strings.EqualFold(f.value(p.Key), "true") && !slices.Contains(enabled, name) {
			enabled = append(enabled, name)
		}
	}
	switch {
	case flow == "" && len(enabled) == 1:
		flow = enabled[0]
	case flow == "" && len(enabled) == 0:
		return fmt.Errorf("%w: no flow is enabled (a->b.enabled = true): name one with --flow", cmdenv.ErrUsage)
	case flow == "":
		return fmt.Errorf("%w: several flows are enabled and a mirror replaces only one: use --flow to choose among %s", cmdenv.ErrUsage, strings.Join(enabled, ", "))
	}
	from, to, ok := strings.Cut(flow, "->")
	if !ok || !slices.Contains(f.clusters, from) || !slices.Contains(f.clusters, to) {
		return fmt.Errorf("%w: flow %q: want A->B of the clusters %s", cmdenv.ErrUsage, flow, strings.Join(f.clusters, ", "))
	}
	f.from, f.to = from, to
	return nil
}

// defaults says what MirrorMaker does without being told, where a mirror does otherwise.
func (f *mm2File) defaults() {
	tell := func(key, fate, why string) {
		f.props = append(f.props, mm2Line{Key: key, Fate: fate, Why: why})
	}
	has := func(keys ...string) bool {
		return slices.ContainsFunc(f.props, func(p mm2Line) bool {
			return p.Line > 0 && !p.ignored && slices.Contains(keys, strings.TrimPrefix(p.Key, f.from+"->"+f.to+"."))
		})
	}
	if !has("topics.exclude", "topics.blacklist") {
		f.spec.Exclude = `.*\.replica|` + mm2Internal
		tell("topics.exclude", mm2Carried, "MirrorMaker leaves out its own topics, *.replica and names that begin with "+
			"__ or a dot by default, and so does this mirror; older releases also left out *.internal and *-internal")
	}
	if f.excludeInternal() {
		tell("internal topics", mm2Carried, "MirrorMaker never copies its own topics or names that begin with __ or a dot, whatever topics.exclude says, so this mirror excludes them too")
	}
	if !has("sync.group.offsets.enabled") && !f.connector {
		tell("sync.group.offsets.enabled", mm2Needless, "MirrorMaker copies no group offsets by default; a mirror copies those that --groups selects")
	}
	if !has("use.defaults.from") {
		tell("use.defaults.from", mm2Needless, mm2TargetDefaults)
	}
	if !has("groups.exclude", "groups.blacklist") {
		tell("groups.exclude", mm2Lost, "MirrorMaker excludes console-consumer-*, connect-* and __* by default; a mirror has no group exclude list and copies their offsets too")
	}
	if !has("replication.policy.class") {
		tell("replication.policy.class", mm2Lost, "MirrorMaker renames topics to "+f.from+".TOPIC by default; a mirror keeps names, ids and offsets")
	}
	if !has("sync.topic.acls.enabled") {
		tell("sync.topic.acls.enabled", mm2Carried, "ACLs are copied by default, including group and WRITE ACLs; so are client quotas")
	}
}

// mm2Internal matches the topics that MirrorMaker's replication policies treat as internal.
const mm2Internal = `__.*|\..*|mm2.*\.internal|.*\.checkpoints\.internal`

// excludeInternal adds MirrorMaker's internal topics to the exclusions, and reports whether the
// filters would have selected any.
func (f *mm2File) excludeInternal() bool {
	filter, err := mirrorconfig.NewFilter(&meta.MirrorRecord{Topics: f.spec.Topics, Exclude: f.spec.Exclude})
	examples := []string{"__canary", ".hidden", "mm2-offset-syncs." + f.to + ".internal", f.to + ".checkpoints.internal"}
	if err != nil || !slices.ContainsFunc(examples, filter.Topic) { // Spec.Check reports the error
		return false
	}
	if f.spec.Exclude != "" {
		f.spec.Exclude = "(?:" + f.spec.Exclude + ")|"
	}
	f.spec.Exclude += mm2Internal
	return true
}

// expression joins MirrorMaker's list of Java expressions into one in RE2.
func (f *mm2File) expression(p *mm2Line) (string, error) {
	parts := properties.List(p.value)
	for i, part := range parts {
		if _, err := regexp.Compile(part); err != nil {
			return "", fmt.Errorf("line %d: %s: the Java expression %q is not valid RE2: %w; override it with --topics, --exclude or --groups", p.Line, p.Key, part, err)
		}
		if len(parts) > 1 {
			parts[i] = "(?:" + part + ")"
		}
	}
	return strings.Join(parts, "|"), nil
}
