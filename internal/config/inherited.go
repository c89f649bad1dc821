package config

import (
	"maps"
	"strings"
)

// orderedKeys are pairs of keys of which the first must be below the second, or may also equal it.
var orderedKeys = []struct {
	low, high string
	mayEqual  bool
}{
	{"group.min.session.timeout.ms", "group.max.session.timeout.ms", true},
	{"group.consumer.heartbeat.interval.ms", "group.consumer.session.timeout.ms", false},
	{"group.share.heartbeat.interval.ms", "group.share.session.timeout.ms", false},
	{"group.streams.heartbeat.interval.ms", "group.streams.session.timeout.ms", false},
}

// inheritable returns those of a source's values that apply here: valid ones, for keys that are
// not in the node's own configuration and do not contradict it.
func (b *Broker) inheritable(values map[string]string) map[string]string {
	valid := map[string]string{}
	for name, value := range values {
		if IsValue(name, value) && b.text(keyIndex()[name]).Source == SourceDefault {
			valid[name] = strings.TrimSpace(value)
		}
	}
	number := func(name string) int64 {
		if value, ok := valid[name]; ok {
			return parseInt(value)
		}
		return parseInt(b.text(keyIndex()[name]).Value)
	}
	for _, pair := range orderedKeys {
		low, high := number(pair.low), number(pair.high)
		if low > high || low == high && !pair.mayEqual {
			delete(valid, pair.low)
			delete(valid, pair.high)
		}
	}
	return valid
}

// IsValue reports whether a broker key that is no alias can have this value.
func IsValue(name, value string) bool {
	k, known := keyIndex()[name]
	return known && k.bind != nil && k.rule.check(value)
}

// BuiltIn returns the value of a broker key that is neither set nor inherited.
func BuiltIn(name string) string { return keyIndex()[name].def }

// Sets reports whether the operator has set a broker key for this node, at startup or at run time.
func (b *Broker) Sets(name string) bool {
	return b.SetsAtRunTime(name) || b.text(keyIndex()[name]).Source != SourceDefault
}

// SetsAtRunTime reports whether a dynamic config hides the value that a broker key has in the node's configuration.
func (b *Broker) SetsAtRunTime(name string) bool { return len(b.overrides(name)) > 0 }

// Inherits reports whether the value in force of a broker key comes from the source of a mirror.
func (b *Broker) Inherits(name string) bool {
	_, inherited := b.inherited(name)
	return inherited && !b.Sets(name)
}

func (b *Broker) inherited(name string) (value string, ok bool) {
	if o := b.overlay(); o != nil {
		value, ok = o.inherited[name]
	}
	return value, ok
}

// WithInherited returns a topic's configs together with its inherited defaults. A copy of the
// topic needs those to behave the same at another time, or in another cluster.
func (b *Broker) WithInherited(configs map[string]string) map[string]string {
	all := b.topicDefaults(b.Inherits)
	maps.Copy(all, configs)
	return all
}

// PastTopicText is TopicText for an earlier result of WithInherited. What is inherited now did not apply then.
func (b *Broker) PastTopicText(configs map[string]string, name string) string {
	_, stored := configs[name]
	if k, _ := topicKeyOf(name); !stored && b.Inherits(k.broker) {
		return BuiltIn(k.broker)
	}
	return b.TopicText(configs, name)
}
