package config

import (
	"maps"
	"strings"
)

// ForKafka returns the values that this node has been given or has inherited, of the keys that mean the
// same to Apache Kafka. It leaves out those of listeners and security, and the dynamic ones.
func (b *Broker) ForKafka() map[string]string {
	values := map[string]string{}
	for _, table := range [][]key{keysNode(), keysNet(), keysTopic(), keysLog(), keysFetch(), keysReplica(), keysTxn(),
		keysGroup()} {
		for _, k := range table {
			if k.own || k.bind == nil || k.alias != "" {
				continue
			}
			if s := b.text(k); s.Source != SourceDefault {
				values[k.name] = s.Value
			} else if value, ok := b.inherited(k.name); ok {
				values[k.name] = value
			}
		}
	}
	delete(values, "log.flush.background.interval.ms")
	return values
}

// DynamicForKafka returns dynamic broker configs without throttles and those that have no effect here.
func DynamicForKafka(configs map[string]string) map[string]string {
	kept := maps.Clone(configs)
	maps.DeleteFunc(kept, func(name, _ string) bool { return !isLive(name) })
	return kept
}

// TopicForKafka returns a topic's configs without throttles.
func TopicForKafka(configs map[string]string) map[string]string {
	kept := map[string]string{}
	for name, value := range configs {
		if !strings.HasSuffix(name, ".throttled.replicas") {
			kept[name] = strings.TrimSpace(value)
		}
	}
	return kept
}
