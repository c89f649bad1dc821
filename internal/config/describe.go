package config

import (
	"fmt"
	"slices"
	"strings"
)

// EntrySource is where a described value comes from, with DescribeConfigs' numbers (KIP-226).
type EntrySource int8

// The sources that this broker has.
const (
	EntryTopic          EntrySource = 1
	EntryDynamicBroker  EntrySource = 2
	EntryDynamicDefault EntrySource = 3
	EntryStaticBroker   EntrySource = 4
	EntryDefault        EntrySource = 5
	EntryLogger         EntrySource = 6
	EntryGroup          EntrySource = 8
)

// Entry is one config as DescribeConfigs shows it.
type Entry struct {
	Name      string
	Value     string // empty for sensitive ones
	Source    EntrySource
	Kind      Kind
	ReadOnly  bool
	Sensitive bool
	Doc       string
	Synonyms  []Synonym // the value's origins, the one that counts first
}

// Synonym is one place that gives a value to a config.
type Synonym struct {
	Name   string
	Value  string
	Source EntrySource
}

// DescribeTopic lists all configs of a topic, by name, with their sources.
func (b *Broker) DescribeTopic(configs map[string]string) []Entry {
	index := keyIndex()
	var out []Entry
	for _, k := range topicKeys() {
		if _, set := configs[k.name]; !set && k.name == internalSegmentBytes {
			continue
		}
		e := Entry{Name: k.name, Kind: k.rule.kind, Doc: k.doc}
		if v, ok := configs[k.name]; ok {
			e.Synonyms = append(e.Synonyms, Synonym{Name: k.name, Value: v, Source: EntryTopic})
		}
		if k.broker != "" {
			e.Synonyms = append(e.Synonyms, b.synonyms(index[k.broker])...)
		} else {
			e.Synonyms = append(e.Synonyms, Synonym{Name: k.name, Value: k.def, Source: EntryDefault})
		}
		e.Value, e.Source = k.rule.canonical(e.Synonyms[0].Value), e.Synonyms[0].Source
		if strings.HasSuffix(k.name, ".throttled.replicas") {
			e.Value = strings.Join(strings.Fields(e.Value), "")
		}
		out = append(out, e)
	}
	slices.SortFunc(out, byName)
	return out
}

// DescribeBroker lists the node's keys, by name.
func (b *Broker) DescribeBroker() []Entry {
	out := []Entry{{
		Name: "inter.broker.protocol.version", Value: kafkaVersion, Source: EntryDefault, Kind: KindString, ReadOnly: true,
		Doc: "The Kafka version whose APIs this broker serves, for tools that ask. Setting it has no effect.",
	}}
	for _, k := range tables() {
		if k.alias != "" {
			if _, set := b.settings[k.name]; !set {
				out = append(out, b.describeUnsetAlias(k)...)
				continue
			}
		}
		e := Entry{Name: k.name, Kind: k.rule.kind, Doc: k.doc, ReadOnly: !isLive(k.name), Sensitive: k.sensitive, Synonyms: b.synonyms(k)}
		e.Value, e.Source = k.rule.canonical(e.Synonyms[0].Value), e.Synonyms[0].Source
		if k.sensitive {
			e.Value, e.Synonyms = "", nil
		}
		out = append(out, e)
	}
	slices.SortFunc(out, byName)
	return out
}

// kafkaVersion is the release of Kafka whose API versions are served.
const kafkaVersion = "4.4"

// describeUnsetAlias returns the entry of an alias that has a value at Kafka even if it is not set:
// the node's id, or the default in hours of a key that takes precedence over it.
func (b *Broker) describeUnsetAlias(k key) []Entry {
	const hour = 3_600_000
	e := Entry{Name: k.name, Kind: k.rule.kind, Doc: k.doc, ReadOnly: true, Source: EntryDefault}
	switch {
	case k.name == "broker.id":
		e.Value = fmt.Sprint(b.NodeID)
	case k.unit == hour:
		e.Value = fmt.Sprint(parseInt(keyIndex()[k.alias].def) / hour)
	default:
		return nil
	}
	e.Synonyms = []Synonym{{Name: k.name, Value: e.Value, Source: e.Source}}
	return []Entry{e}
}

func byName(a, b Entry) int {
	if a.Name < b.Name {
		return -1
	}
	if a.Name > b.Name {
		return 1
	}
	return 0
}

// synonyms lists what gives a broker key its value: dynamic configs, the setting or its alias,
// the inherited value, then the default.
func (b *Broker) synonyms(k key) []Synonym {
	out := b.overrides(k.name)
	if s := b.text(k); s.Source != SourceDefault {
		out = append(out, Synonym{Name: s.Key, Value: s.Value, Source: EntryStaticBroker})
	}
	if value, ok := b.inherited(k.name); ok { // Kafka's protocol has no closer source
		out = append(out, Synonym{Name: k.name, Value: value, Source: EntryStaticBroker})
	}
	if k.def != "" || len(out) == 0 {
		out = append(out, Synonym{Name: k.name, Value: k.def, Source: EntryDefault})
	}
	return out
}
