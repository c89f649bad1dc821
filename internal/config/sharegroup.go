package config

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"tidemark/internal/core/types"
)

// Share holds the settings of share groups (KIP-932): the broker's defaults, or those of one group.
type Share struct {
	SessionTimeoutMs     types.Millis
	HeartbeatIntervalMs  types.Millis
	RecordLockDurationMs types.Millis
	DeliveryCountLimit   int32
	MaxRecordLocks       int32
	MaxSize              int32
	MaxSessions          int32

	// These have no broker key.
	AutoOffsetReset string
	IsolationLevel  string
	RenewEnable     bool
}

const (
	shareHeartbeat   = "share.heartbeat.interval.ms"
	shareSession     = "share.session.timeout.ms"
	shareOffsetReset = "share.auto.offset.reset"
)

// keysShare lists the broker keys of share groups. The ranges are the widest that Kafka can be configured to allow.
func keysShare() []key {
	return []key{
		{name: "group.share.session.timeout.ms", def: "45000", rule: int32s(1), bind: func(b *Broker) any { return &b.Share.SessionTimeoutMs }, doc: "Session timeout in share groups."},
		{name: "group.share.heartbeat.interval.ms", def: "5000", rule: int32s(1), bind: func(b *Broker) any { return &b.Share.HeartbeatIntervalMs }, doc: "Heartbeat interval in share groups."},
		{name: "group.share.record.lock.duration.ms", def: "30000", rule: ints(1000, 3600000), bind: func(b *Broker) any { return &b.Share.RecordLockDurationMs }, doc: "How long a share consumer holds the records that it has acquired."},
		{name: "group.share.delivery.count.limit", def: "5", rule: ints(2, 25), bind: func(b *Broker) any { return &b.Share.DeliveryCountLimit }, doc: "How often a share group receives a record before it is archived."},
		{name: "group.share.partition.max.record.locks", def: "2000", rule: ints(100, 10000), bind: func(b *Broker) any { return &b.Share.MaxRecordLocks }, doc: "Records that a share group may have in flight in one partition."},
		{name: "group.share.max.size", def: "200", rule: ints(1, 1000), bind: func(b *Broker) any { return &b.Share.MaxSize }, doc: "Maximum members of a share group."},
		{name: "group.share.max.share.sessions", def: "2000", rule: int32s(1), bind: func(b *Broker) any { return &b.Share.MaxSessions }, doc: "Maximum share sessions on a broker; each share consumer needs one."},
	}
}

// shareGroupKeys are the configs of a single share group, by name. Those without a default take
// the rule and the default of the broker key with the prefix "group.".
var shareGroupKeys = []struct {
	name, def, doc string
	rule           rule
	field          func(*Share) any
}{
	{name: shareOffsetReset, def: "latest", rule: text(), field: func(s *Share) any { return &s.AutoOffsetReset },
		doc: "Where a share group starts in a new partition: latest, earliest or by_duration:PnDTnHnMnS."},
	{name: "share.delivery.count.limit", field: func(s *Share) any { return &s.DeliveryCountLimit }},
	{name: shareHeartbeat, field: func(s *Share) any { return &s.HeartbeatIntervalMs }},
	{name: "share.isolation.level", def: "read_uncommitted", rule: words("read_uncommitted", "read_committed"), field: func(s *Share) any { return &s.IsolationLevel },
		doc: "Whether a share group receives the records of open and aborted transactions."},
	{name: "share.partition.max.record.locks", field: func(s *Share) any { return &s.MaxRecordLocks }},
	{name: "share.record.lock.duration.ms", field: func(s *Share) any { return &s.RecordLockDurationMs }},
	{name: "share.renew.acknowledge.enable", def: "true", rule: boolean(), field: func(s *Share) any { return &s.RenewEnable },
		doc: "Whether share consumers may renew their locks."},
	{name: shareSession, field: func(s *Share) any { return &s.SessionTimeoutMs }},
}

// ShareGroupKeys returns the names of the share.* group configs.
func ShareGroupKeys() []string {
	names := make([]string, len(shareGroupKeys))
	for i, k := range shareGroupKeys {
		names[i] = k.name
	}
	return names
}

// ShareGroup returns the settings of a share group that has the given, valid group configs.
func (b *Broker) ShareGroup(configs map[string]string) Share {
	s := b.Current().Share
	for _, k := range shareGroupKeys {
		if value, ok := configs[k.name]; ok {
			store(k.field(&s), value)
		} else if k.def != "" {
			store(k.field(&s), k.def)
		}
	}
	return s
}

// ReadCommitted reports whether the group receives only committed records.
func (s *Share) ReadCommitted() bool { return s.IsolationLevel == "read_committed" }

// StartsAt returns the ListOffsets timestamp at which the group starts in a new partition.
func (s *Share) StartsAt(now types.Millis) types.Millis {
	const latest, earliest = -1, -2
	if age, ok := resetAge(s.AutoOffsetReset); ok {
		return max(now-age, 0)
	}
	if s.AutoOffsetReset == "earliest" {
		return earliest
	}
	return latest
}

var byDuration = regexp.MustCompile(`^by_duration:(?i:P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d*)?)S)?)?)$`)

// resetAge parses by_duration with an ISO 8601 duration.
func resetAge(value string) (types.Millis, bool) {
	parts := byDuration.FindStringSubmatch(value)
	if parts == nil || !strings.ContainsAny(value, "0123456789") {
		return 0, false
	}
	total := 0.0
	for i, unit := range []float64{86_400_000, 3_600_000, 60_000, 1000} {
		n, _ := strconv.ParseFloat(parts[i+1], 64) // an absent part is 0
		total += n * unit
	}
	return types.Millis(min(total, 1<<62)), true
}

// shareGroupRule returns the rule of a share.* group config.
func shareGroupRule(name string) (rule, bool) {
	for _, k := range shareGroupKeys {
		switch {
		case k.name != name:
		case k.def == "":
			return keyIndex()["group."+name].rule, true
		default:
			return k.rule, true
		}
	}
	return rule{}, false
}

// validateShareGroup checks what the rules of single configs do not.
func (b *Broker) validateShareGroup(configs map[string]string) error {
	s := b.ShareGroup(configs)
	if _, timed := resetAge(s.AutoOffsetReset); !timed && s.AutoOffsetReset != "latest" && s.AutoOffsetReset != "earliest" {
		return fmt.Errorf("invalid value %q for configuration %s: must be latest, earliest or by_duration:PnDTnHnMnS", s.AutoOffsetReset, shareOffsetReset)
	}
	changed := configs[shareHeartbeat] != "" || configs[shareSession] != ""
	if changed && s.HeartbeatIntervalMs >= s.SessionTimeoutMs {
		return fmt.Errorf("%s must be less than %s", shareHeartbeat, shareSession)
	}
	return nil
}

func (b *Broker) describeShareGroup(configs map[string]string) (entries []Entry) {
	for _, k := range shareGroupKeys {
		e := Entry{Name: k.name, Kind: k.rule.kind, Doc: k.doc, Synonyms: []Synonym{{k.name, k.def, EntryDefault}}}
		if k.def == "" {
			broker := keyIndex()["group."+k.name]
			e.Kind, e.Doc, e.Synonyms = broker.rule.kind, broker.doc, b.synonyms(broker)
		}
		if value, ok := configs[k.name]; ok {
			e.Synonyms = append([]Synonym{{k.name, value, EntryGroup}}, e.Synonyms...)
		}
		e.Value, e.Source = e.Synonyms[0].Value, e.Synonyms[0].Source
		entries = append(entries, e)
	}
	return entries
}
