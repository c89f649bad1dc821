package mirrorconfig

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	core "tidemark/internal/core/mirror"
	"tidemark/internal/protocol/source"
)

// Filter says which topics and groups a mirror copies. The zero value copies nothing.
type Filter struct {
	topics, exclude, groups *regexp.Regexp
	forks                   bool     // the expression of topics names those of drills
	platform                []string // the prefixes of platformTopics that the expression does not name
}

// Topic reports whether a topic is mirrored; those of a cluster's own never are.
func (f *Filter) Topic(name string) bool {
	return f.topics != nil && !IsBrokersOwn(name) && !f.IsPlatforms(name) && f.topics.MatchString(name) &&
		!f.exclude.MatchString(name)
}

// platformTopics begin the names of the topics in which providers and operators track a cluster's health. They
// mean nothing on another cluster, and their writers cannot be stopped for a switchover or a return.
var platformTopics = []string{
	"__amazon_msk_canary", "__strimzi_canary", "strimzi.cruisecontrol.", "__CruiseControlMetrics", "__KafkaCruiseControl",
	"_confluent-metrics", "_confluent-telemetry-metrics", "_confluent_balancer_",
}

// IsPlatforms reports whether a topic is left out because the platform writes it. The expression
// of topics includes it by spelling out its prefix.
func (f *Filter) IsPlatforms(name string) bool {
	return slices.ContainsFunc(f.platform, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}

// LeavesOut reports whether a topic is one of a drill of another Tidemark cluster: a
// rehearsal's copy of what is mirrored anyway. It is mirrored only where the
// expression of topics says "drill." itself. Elsewhere such a name means nothing.
func (f *Filter) LeavesOut(md *source.Metadata, name string) bool {
	return md.Tidemark && !f.forks && core.IsForkName(name)
}

// Group reports whether a group's offsets are mirrored.
func (f *Filter) Group(name string) bool { return f.groups != nil && f.groups.MatchString(name) }

// NewFilter compiles a mirror's RE2 expressions, which match whole names.
func NewFilter(rec *meta.MirrorRecord) (*Filter, error) {
	compile := func(what, expr, otherwise string) (*regexp.Regexp, error) {
		expr = cmp.Or(expr, otherwise)
		if _, err := regexp.Compile(expr); err != nil {
			return nil, fmt.Errorf("%w: %s: %q is not an RE2 expression: %w", ErrSpec, what, expr, err)
		}
		return regexp.Compile("^(?:" + expr + ")$")
	}
	const everything, nothing = "(?s).*", "[^\\s\\S]"
	isNamed := func(prefix string) bool { return strings.Contains(strings.ReplaceAll(rec.Topics, "\\", ""), prefix) }
	f := &Filter{forks: isNamed(core.DrillPrefix), platform: slices.DeleteFunc(slices.Clone(platformTopics), isNamed)}
	var err error
	if f.topics, err = compile("topics", rec.Topics, everything); err != nil {
		return nil, err
	}
	if f.exclude, err = compile("exclude", rec.Exclude, nothing); err != nil {
		return nil, err
	}
	f.groups, err = compile("groups", rec.Groups, everything)
	if err != nil {
		return nil, err
	}
	return f, nil
}

// RehearsalInfix marks the topics on which a return or a restore rehearses. They last for seconds.
const RehearsalInfix = ".tidemark-rehearsal-"

// IsBrokersOwn reports whether a topic holds a cluster's own state or a rehearsal, which means nothing on another.
func IsBrokersOwn(name string) bool {
	switch name {
	case "__consumer_offsets", "__transaction_state", "__share_group_state", "__cluster_metadata", "__remote_log_metadata", "__mirror_state":
		return true
	}
	return strings.HasPrefix(name, "__vault.") || strings.Contains(name, RehearsalInfix)
}

// MirrorsGroup reports whether a mirror copies a group's offsets. A mirror with an invalid expression copies none.
func MirrorsGroup(rec *meta.MirrorRecord, group string) bool {
	selected, err := NewFilter(rec)
	return err == nil && selected.Group(group)
}
