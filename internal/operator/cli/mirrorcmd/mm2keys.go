package mirrorcmd

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/config"
	"tidemark/internal/core/types"
	"tidemark/internal/operator/cli/cmdenv"
	"tidemark/internal/protocol/source"
)

// fate decides what becomes of one property, and takes over what it says.
func (f *mm2File) fate(p *mm2Line) (fate, why string) {
	key := p.Key
	if p.ignored {
		return mm2Needless, "only a dedicated MirrorMaker reads it, and this is a connector"
	}
	if properties.IsProviderKey(key) {
		return mm2Needless, "references are resolved during the import"
	}
	if key == "clusters" || strings.HasSuffix(key, ".enabled") && f.isFlow(strings.TrimSuffix(key, ".enabled")) {
		if key != "clusters" && !strings.HasPrefix(key, f.from+"->"+f.to+".") {
			return mm2Other, "belongs to another flow, which needs a mirror on its own target cluster"
		}
		return mm2Carried, "chooses the flow"
	}
	if flow, rest, ok := strings.Cut(key, "."); ok && strings.Contains(flow, "->") {
		if flow != f.from+"->"+f.to {
			return mm2Other, "belongs to another flow"
		}
		return f.flowKey(p, rest)
	}
	for _, alias := range f.clusters {
		if rest, ok := strings.CutPrefix(key, alias+"."); ok {
			return f.clusterKey(p, alias, rest)
		}
	}
	if f.value(f.from+"->"+f.to+"."+key) != "" {
		return mm2Other, "overridden by the flow's own setting"
	}
	return f.flowKey(p, key)
}

// clusterKey is a property of a cluster: the source's client's, or the target's.
func (f *mm2File) clusterKey(p *mm2Line, alias, key string) (fate, why string) {
	if alias != f.from {
		return mm2Needless, "the target is this cluster itself"
	}
	role := ""
	for _, r := range []string{"producer.", "consumer.", "admin."} {
		if rest, ok := strings.CutPrefix(key, r); ok {
			role, key = r, rest
		}
	}
	if role == "producer." {
		return mm2Needless, "a mirror never writes to its source"
	}
	return f.clientKey(p, key)
}

// mm2Seconds are intervals in seconds that become settings in milliseconds.
var mm2Seconds = map[string]string{
	"refresh.topics.interval.seconds":     "mirror.metadata.refresh.ms",
	"sync.group.offsets.interval.seconds": "mirror.group.sync.ms",
	"sync.topic.configs.interval.seconds": "mirror.config.sync.ms",
}

const mm2TargetDefaults = "MirrorMaker leaves unset topic configs to the target's defaults; a mirror copies the values in force at the source, except those in mirror.config.exclude"

// mm2Prefixes are properties that mean nothing to a mirror, by how they begin.
var mm2Prefixes = []struct{ prefix, fate, why string }{
	{"emit.heartbeats", mm2Needless, "no heartbeats: lag and health are in mirror status and metrics"},
	{"heartbeats.", mm2Needless, "no heartbeats: lag and health are in mirror status and metrics"},
	{"emit.checkpoints", mm2Needless, "offsets are the same on both sides: nothing is translated"},
	{"checkpoints.", mm2Needless, "offsets are the same on both sides: nothing is translated"},
	{"offset-syncs.", mm2Needless, "offsets are the same on both sides: nothing is translated"},
	{"offset.lag.max", mm2Needless, "offsets are the same on both sides: nothing is translated"},
	{"emit.offset-syncs", mm2Needless, "offsets are the same on both sides: nothing is translated"},
	{"refresh.groups", mm2Needless, "groups are discovered on every offset sync"},
	{"admin.timeout.ms", mm2Needless, "each request is bounded by mirror.request.timeout.ms, and failed syncs are retried"},
	{"consumer.poll.timeout.ms", mm2Needless, "the closest setting is mirror.fetch.max.wait.ms"},
	{"replication.policy.separator", mm2Needless, "names stay as they are"},
	{"replication.policy.internal", mm2Needless, "names stay as they are"},
	{"tasks.max", mm2Needless, "every node copies the partitions that it leads; the closest setting is mirror.fetchers.per.source.broker"},
	{"dedicated.mode", mm2Needless, "Kafka Connect is not used"},
	{"exactly.once", mm2Needless, "batches are copied as they are, once; a failover keeps transactions whole"},
	{"header.converter", mm2Needless, "records aren't converted"},
	{"key.converter", mm2Needless, "records aren't converted"},
	{"value.converter", mm2Needless, "records aren't converted"},
	{"transforms", mm2Lost, "records are copied byte for byte and can't be transformed"},
	{"predicates", mm2Lost, "records are copied byte for byte and can't be filtered"},
	{"config.storage", mm2Needless, "Kafka Connect is not used"},
	{"offset.storage", mm2Needless, "Kafka Connect is not used"},
	{"status.storage", mm2Needless, "Kafka Connect is not used"},
	{"offset.flush", mm2Needless, "Kafka Connect is not used"},
	{"listeners", mm2Needless, "Kafka Connect is not used"},
	{"rest.", mm2Needless, "Kafka Connect is not used"},
	{"plugin.", mm2Needless, "Kafka Connect is not used"},
	{"connector.", mm2Needless, "Kafka Connect is not used"},
	{"name", mm2Needless, "Kafka Connect is not used"},
	{"metric", mm2Needless, "metrics are at /metrics"},
	{"producer.", mm2Needless, "the target is this cluster itself"},
	{"target.", mm2Needless, "the target is this cluster itself"},
}

// flowKey is a property of the flow, or of all flows.
func (f *mm2File) flowKey(p *mm2Line, key string) (fate, why string) {
	if to, ok := mm2Seconds[key]; ok {
		return f.seconds(p, to)
	}
	switch key {
	case "topics":
		return f.expressionKey(p, &f.spec.Topics)
	case "topics.exclude", "topics.blacklist":
		return f.expressionKey(p, &f.spec.Exclude)
	case "groups":
		return f.expressionKey(p, &f.spec.Groups)
	case "groups.exclude", "groups.blacklist":
		return mm2Lost, "a mirror has no group exclude list: narrow --groups instead"
	case "replication.factor":
		if p.value == "-1" {
			return mm2Needless, "the target's default is one replica on each live broker, at most three"
		}
		return f.setting("mirror.replication.factor", p.value)
	case "config.properties.exclude", "config.properties.blacklist":
		return f.excludedConfigs(p)
	case "replication.policy.class":
		if strings.HasSuffix(p.value, "IdentityReplicationPolicy") {
			return mm2Carried, "names stay as they are"
		}
		return mm2Lost, "topics aren't renamed: a mirror keeps names, ids and offsets, so these names must be unused on the target"
	}
	if fate, why := f.syncKey(p, key); fate != "" {
		return fate, why
	}
	for _, known := range mm2Prefixes {
		if strings.HasPrefix(key, known.prefix) {
			return known.fate, known.why
		}
	}
	for _, prefix := range []string{"source.cluster.", "source.consumer.", "source.admin.", "source.", "consumer.", "admin."} {
		if rest, ok := strings.CutPrefix(key, prefix); ok {
			if key == "source.cluster.alias" {
				return mm2Needless, "names stay as they are"
			}
			return f.clientKey(p, rest)
		}
	}
	if key == "bootstrap.servers" || strings.HasPrefix(key, "security.") || strings.HasPrefix(key, "sasl.") || strings.HasPrefix(key, "ssl.") {
		return f.clientKey(p, key)
	}
	return mm2Lost, "no equivalent in a mirror"
}

// syncKey is a property that turns one of MirrorMaker's syncs on or off. For any other, fate is empty.
func (f *mm2File) syncKey(p *mm2Line, key string) (fate, why string) {
	off := strings.EqualFold(p.value, "false")
	switch key {
	case "refresh.topics.enabled":
		if off {
			return mm2Lost, "a mirror always discovers new topics and partitions"
		}
		return mm2Carried, "new topics and partitions are discovered"
	case "sync.group.offsets.enabled":
		if off {
			return mm2Needless, "group offsets are copied nevertheless, because consumers would skip records after a failover"
		}
		return mm2Carried, "group offsets are copied into groups without members here"
	case "sync.topic.configs.enabled":
		if off {
			return mm2Lost, "topic configs are always copied; mirror.config.exclude leaves some out"
		}
		return mm2Carried, "topic configs are copied"
	case "use.defaults.from":
		if p.value == "source" {
			return mm2Carried, "topics get the values in force at the source"
		}
		return mm2Lost, mm2TargetDefaults
	case "sync.topic.acls.enabled":
		if off {
			return f.setting("mirror.acl.sync.ms", "-1")
		}
		return mm2Carried, "ACLs are copied, including group and WRITE ACLs: mirrored topics are read-only until the failover"
	case "sync.topic.acls.interval.seconds":
		if enabled := "sync.topic.acls.enabled"; strings.EqualFold(cmp.Or(f.value(f.from+"->"+f.to+"."+enabled), f.value(enabled)), "false") {
			return mm2Needless, "no ACLs are copied"
		}
		if n, err := strconv.ParseInt(p.value, 10, 64); err == nil && n < 0 {
			return f.setting("mirror.acl.sync.ms", "-1")
		}
		return f.seconds(p, "mirror.acl.sync.ms")
	}
	return "", ""
}

// excludedConfigs turns MirrorMaker's expressions into the names that mirror.config.exclude takes.
func (f *mm2File) excludedConfigs(p *mm2Line) (fate, why string) {
	expr, err := f.expression(p)
	match, joinErr := regexp.Compile("^(?:" + expr + ")$")
	if err != nil || joinErr != nil {
		return mm2Lost, "not valid RE2 expressions: list the names in mirror.config.exclude"
	}
	node := config.Default()
	var names []string
	for _, e := range node.DescribeTopic(nil) {
		if match.MatchString(e.Name) && !slices.Contains(node.Mirror.ConfigExclude, e.Name) {
			names = append(names, e.Name)
		}
	}
	return f.setting("mirror.config.exclude", strings.Join(append(names, node.Mirror.ConfigExclude...), ","))
}

func (f *mm2File) expressionKey(p *mm2Line, to *string) (fate, why string) {
	e, err := f.expression(p)
	if err != nil {
		if f.err == nil {
			f.err = err
		}
		return mm2Lost, err.Error()
	}
	*to = e
	return mm2Carried, "as " + e
}

func (f *mm2File) setting(key, value string) (fate, why string) {
	f.spec.Settings[key] = value
	return mm2Carried, key + "=" + value
}

// seconds takes an interval over unless it is longer than the default; MirrorMaker's "never" (below 0) has no counterpart.
func (f *mm2File) seconds(p *mm2Line, to string) (fate, why string) {
	n, err := strconv.ParseInt(p.value, 10, 64)
	switch {
	case err != nil:
		return mm2Lost, "not a number"
	case n <= 0:
		return mm2Lost, to + " can't be switched off"
	}
	defaults := config.Default().Mirror
	own := map[string]types.Millis{
		"mirror.metadata.refresh.ms": defaults.MetadataRefreshMs, "mirror.group.sync.ms": defaults.GroupSyncMs,
		"mirror.config.sync.ms": defaults.ConfigSyncMs, "mirror.acl.sync.ms": defaults.ACLSyncMs,
	}[to]
	if n > int64(own/1000) {
		return mm2Needless, fmt.Sprintf("%s keeps its shorter default of %d, because a failover loses what has not been synced", to, own)
	}
	return f.setting(to, strconv.FormatInt(n*1000, 10))
}

type mirrorImportMM2Cmd struct {
	cmdenv.Target
	File      string  `arg:"" help:"MirrorMaker 2's properties file (connect-mirror-maker.properties), or a MirrorSourceConnector's JSON." type:"existingfile"`
	Flow      string  `help:"Flow that targets this cluster. Default: the only enabled flow." placeholder:"A->B"`
	Name      string  `help:"The mirror's name; default: the source's alias." placeholder:"NAME"`
	Topics    *string `help:"Override the file's topics." placeholder:"RE"`
	Exclude   *string `help:"Override the file's topics.exclude." placeholder:"RE"`
	Groups    *string `help:"Override the file's groups." placeholder:"RE"`
	StartFrom string  `help:"Override the file's auto.offset.reset: earliest, earliest-local, latest, or a time such as 2026-03-01T08:00:00Z." placeholder:"POSITION"`
	Start     bool    `help:"Start the mirror too."`
	DryRun    bool    `help:"Show the resulting mirror and unsupported properties, without creating it."`
	Yes       bool    `short:"y" help:"Do not ask for confirmation."`
}

// Run shows what becomes of each line, and makes the mirror.
func (c *mirrorImportMM2Cmd) Run(ctx context.Context, s cmdenv.Streams) error {
	if err := cmdenv.Askable(s, c.Yes || c.DryRun); err != nil {
		return err
	}
	imp, err := importMM2(c.File, c.Flow, c.Name)
	if err != nil {
		return err
	}
	for _, o := range []struct {
		given *string
		to    *string
	}{{c.Topics, &imp.Spec.Topics}, {c.Exclude, &imp.Spec.Exclude}, {c.Groups, &imp.Spec.Groups}} {
		if o.given != nil {
			*o.to = *o.given
		}
	}
	if c.StartFrom != "" {
		imp.Spec.Settings[config.StartPositionKey] = c.StartFrom
	}
	shown := *imp
	shown.Spec.ClientConfig = source.Redact(imp.Spec.ClientConfig)
	if err := c.Print(s.Out, shown, func() cmdenv.Table { return mm2Table(imp) }); err != nil {
		return err
	}
	fmt.Fprintf(s.Err, "flow %s becomes mirror %s: source %s, topics %s, exclude %s, groups %s, start position %s, %d settings, %d client properties; %d lines can't carry over\n",
		imp.Flow, imp.Spec.Name, strings.Join(imp.Spec.Bootstrap, ","), cmdenv.OrDash(imp.Spec.Topics), cmdenv.OrDash(imp.Spec.Exclude), cmdenv.OrDash(imp.Spec.Groups),
		cmp.Or(imp.Spec.Settings[config.StartPositionKey], "default"), len(imp.Spec.Settings), len(imp.Spec.ClientConfig), imp.lost())
	if _, err := imp.client.Config(imp.Spec.Bootstrap); err != nil {
		return fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
	}
	if err := imp.Spec.Check(config.Default().Mirror); err != nil {
		return fmt.Errorf("%w: %w", cmdenv.ErrUsage, err)
	}
	if c.DryRun {
		return nil
	}
	cl, err := c.Client()
	if err != nil {
		return err
	}
	if err := nameIsFree(ctx, cl, imp.Spec.Name); err != nil {
		return err
	}
	if err := cmdenv.Confirm(s, c.Yes, "This creates mirror "+imp.Spec.Name+" as shown. Stop MirrorMaker's flow first: both would write the same topics.", imp.Spec.Name); err != nil {
		return err
	}
	st, err := cl.Create(ctx, imp.Spec)
	if err == nil && c.Start {
		st, err = cl.Verb(ctx, imp.Spec.Name, "start")
	}
	if err != nil {
		return err
	}
	fmt.Fprintln(s.Err, headline(st))
	return nil
}

func (i *mm2Import) lost() (n int) {
	for _, l := range i.Lines {
		if l.Fate == mm2Lost {
			n++
		}
	}
	return n
}

// secretKey tells properties whose value may be a secret; the table shows names only.
var secretKey = regexp.MustCompile(`password|secret|jaas|key\.store|keystore\.key|token`)

func mm2Table(i *mm2Import) cmdenv.Table {
	out := cmdenv.Table{Columns: []string{"LINE", "PROPERTY", "RESULT", "REASON"}}
	for _, l := range i.Lines {
		line := "default"
		if l.Line > 0 {
			line = strconv.Itoa(l.Line)
		}
		why := l.Why
		if secretKey.MatchString(strings.ToLower(l.Key)) && l.Fate == mm2Carried {
			why = "client property, its value isn't shown"
		}
		out.Rows = append(out.Rows, []string{line, l.Key, l.Fate, why})
	}
	return out
}
