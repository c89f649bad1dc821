package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// liveConfigs holds the dynamic configs (KIP-226) in force on a node.
type liveConfigs = atomic.Pointer[overlay]

type overlay struct {
	own, all map[string]string
	// inherited are the source's values of the keys that the node's configuration does not set.
	inherited map[string]string
	current   *Broker
}

// liveKeys are the keys of server.properties that can change at run time.
var liveKeys = sync.OnceValue(func() []string {
	names := []string{"log.cleaner.threads", "log.cleaner.backoff.ms", "log.cleaner.dedupe.buffer.size",
		"max.connections", "max.connections.per.ip", connectionOverridesKey, "producer.id.expiration.ms"}
	for _, k := range topicKeys() {
		if k.broker != "" {
			names = append(names, k.broker)
		}
	}
	return names
})

func isLive(name string) bool { return slices.Contains(liveKeys(), name) }

// SetDynamic puts the dynamic configs of this broker and of all brokers in force, and the inherited ones below them.
// They show in Current and in topic defaults; b's fields keep the startup values.
func (b *Broker) SetDynamic(own, all, inherited map[string]string) {
	current := *b
	inherited = b.inheritable(inherited)
	for name, value := range inherited {
		store(keyIndex()[name].bind(&current), value)
	}
	apply := func(configs map[string]string) map[string]string {
		valid := map[string]string{}
		for name, value := range configs {
			if checkLive(name, value) == nil { // a newer version may have stored others
				valid[name] = strings.TrimSpace(value)
				store(keyIndex()[name].bind(&current), value)
			}
		}
		return valid
	}
	all = apply(all)
	b.live.Store(&overlay{all: all, own: apply(own), inherited: inherited, current: &current})
}

// WithoutOwn returns the configuration as it would be without some of this broker's own dynamic configs.
func (b *Broker) WithoutOwn(drop func(name string) bool) *Broker {
	o := b.overlay()
	if o == nil || len(o.own) == 0 {
		return b
	}
	own := maps.Clone(o.own)
	maps.DeleteFunc(own, func(name, _ string) bool { return drop(name) })
	return b.WithDynamic(own, o.all)
}

// WithDynamic returns the configuration as it would be with other dynamic configs of this broker and of all brokers.
func (b *Broker) WithDynamic(own, all map[string]string) *Broker {
	var inherited map[string]string
	if o := b.overlay(); o != nil {
		inherited = o.inherited
	}
	other := *b
	other.live = new(liveConfigs)
	other.SetDynamic(own, all, inherited)
	return &other
}

func (b *Broker) overlay() *overlay {
	if b.live == nil {
		return nil
	}
	return b.live.Load()
}

// Current returns the configuration with dynamic and inherited configs applied.
func (b *Broker) Current() *Broker {
	if o := b.overlay(); o != nil {
		return o.current
	}
	return b
}

// overrides lists a key's dynamic values, the effective one first.
func (b *Broker) overrides(name string) []Synonym {
	o := b.overlay()
	if o == nil {
		return nil
	}
	return dynamicSynonyms(name, o.own, o.all)
}

// dynamicSynonyms returns a key's value for this broker, and then the one for all brokers, where they are set.
func dynamicSynonyms(name string, own, all map[string]string) (found []Synonym) {
	if value, ok := own[name]; ok {
		found = append(found, Synonym{name, value, EntryDynamicBroker})
	}
	if value, ok := all[name]; ok {
		found = append(found, Synonym{name, value, EntryDynamicDefault})
	}
	return found
}

func (b *Broker) effective(k key) string {
	if found := b.overrides(k.name); len(found) > 0 {
		return found[0].Value
	}
	if value, ok := b.inherited(k.name); ok {
		return value
	}
	return b.text(k).Value
}

// checkLive reports why a key cannot take a value at run time.
func checkLive(name, value string) error {
	k := keyIndex()[name]
	switch name {
	case "max.connections", "max.connections.per.ip":
		k.rule = int32s(1) // with 0, nobody could connect to undo the change
	case "log.cleaner.threads":
		k.rule = ints(1, 1024)
	}
	_, _, base := splitListenerKey(name)
	_, known := keyIndex()[base]
	switch {
	case base == "ssl.keystore.location" || base == "ssl.truststore.location":
		return fmt.Errorf("%w: %s can't be changed at run time: a node reloads the file by itself when it changes, "+
			"and needs a restart for another path", ErrDynamicConfig, name)
	case !known:
		return fmt.Errorf("%w: %s can't be changed at run time: Tidemark does not use it%s", ErrDynamicConfig, name, notThere(Nearest(name, slices.Clone(liveKeys()))))
	case isLive(k.alias):
		return fmt.Errorf("%w: %s can't be changed at run time: use %s", ErrDynamicConfig, name, k.alias)
	case !isLive(name):
		return fmt.Errorf("%w: %s can't be changed at run time: set it in server.properties and restart the node", ErrDynamicConfig, name)
	case !k.rule.check(value):
		return fmt.Errorf("%w: invalid value %q for configuration %s: must be %s", ErrDynamicConfig, value, name, k.rule.allowed())
	}
	return nil
}

// DescribeClusterDefaults lists the dynamic configs that are set for all brokers.
func DescribeClusterDefaults(all map[string]string) (entries []Entry) {
	for _, name := range slices.Sorted(maps.Keys(all)) {
		k := keyIndex()[name]
		if stored, ok := storedKeys[name]; ok {
			k.rule, k.doc = stored.rule, stored.doc()
		}
		entries = append(entries, Entry{Name: name, Value: all[name], Source: EntryDynamicDefault, Kind: cmp.Or(k.rule.kind, KindLong),
			Doc: cmp.Or(k.doc, dynamicDocs[name]), Synonyms: []Synonym{{name, all[name], EntryDynamicDefault}}})
	}
	return entries
}

// BrokerList returns the value in force of a list key; false for other keys.
func (b *Broker) BrokerList(name string) (string, bool) {
	if k := keyIndex()[name]; isLive(name) && k.rule.kind == KindList {
		return b.effective(k), true
	}
	return "", false
}
