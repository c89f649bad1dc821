package config

import (
	"fmt"
	"maps"
	"slices"
)

// storedKey is a dynamic broker config of Kafka's that is stored and has no effect,
// so that tools which set it along with others keep working.
type storedKey struct {
	rule rule
	why  string
}

var storedKeys = map[string]storedKey{
	"replica.alter.log.dirs.io.max.bytes.per.second": {longs(0), "replicas do not move between a node's log directories"},
	"num.replica.fetchers":                           {int32s(1), "followers use one connection for each leading broker"},
	"num.io.threads":                                 {int32s(1), "there is no fixed pool of threads"},
	"num.network.threads":                            {int32s(1), "there is no fixed pool of threads"},
	"background.threads":                             {int32s(1), "there is no fixed pool of threads"},
	"sasl.kerberos.min.time.before.relogin":          {longs(0), "the broker's Kerberos logins are not scheduled by it"},
}

func (k storedKey) doc() string { return "Stored, but has no effect: " + k.why + "." }

func (k storedKey) fault(name, value string) error {
	if k.rule.check(value) {
		return nil
	}
	return fmt.Errorf("%w: invalid value %q for configuration %s: must be %s", ErrDynamicConfig, value, name, k.rule.allowed())
}

// describeStored lists the stored keys that are set for a broker or for all.
func describeStored(own, all map[string]string) (out []Entry) {
	for _, name := range slices.Sorted(maps.Keys(storedKeys)) {
		e := Entry{Name: name, Kind: storedKeys[name].rule.kind, Doc: storedKeys[name].doc(), Synonyms: dynamicSynonyms(name, own, all)}
		if len(e.Synonyms) > 0 {
			e.Value, e.Source = e.Synonyms[0].Value, e.Synonyms[0].Source
			out = append(out, e)
		}
	}
	return out
}
