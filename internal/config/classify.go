package config

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
)

// normalize trims a value, and changes its case where Kafka ignores case.
func normalize(s Setting) Setting {
	s.Value = strings.TrimSpace(s.Value)
	switch _, _, base := splitListenerKey(s.Key); base {
	case "inter.broker.listener.name", "security.inter.broker.protocol", "ssl.keystore.type", "ssl.truststore.type",
		"sasl.enabled.mechanisms", "sasl.mechanism.inter.broker.protocol":
		s.Value = strings.ToUpper(s.Value)
	case "ssl.client.auth":
		s.Value = strings.ToLower(s.Value)
	}
	return s
}

// classify returns nothing for a setting that is applied, a warning for one without effect, or an error.
func classify(index map[string]key, s Setting) (*Warning, error) {
	if strings.HasPrefix(s.Key, declaredPrefix) {
		return nil, classifyDeclared(s)
	}
	listener, mechanism, base := splitListenerKey(s.Key)
	k, known := index[base]
	noEffect := func(reason string) (*Warning, error) {
		return &Warning{Setting: s, Message: "has no effect: " + reason}, nil
	}
	reason := refusal(base, s.Value)
	switch {
	case IsBuiltInClass(base, s.Value), properties.IsProviderKey(s.Key):
		return nil, nil
	case reason != "":
		return nil, &RefusedKeyError{Setting: s, Reason: reason}
	case IsJavaOnly(base, s.Value):
		return noEffect("it tunes Kafka's Java implementation")
	case !known:
		if reason, ok := ignoredReason(base); ok && !misspellsSecurityKey(base, "controller.listener.names") {
			return noEffect(reason)
		}
		return classifyUnknown(index, s, base)
	case (s.Key == "broker.id" || s.Key == "node.id") && s.Value == "-1":
		return noEffect("node ids are never generated; set node.id on each node of a cluster")
	case listener != "" && !slices.ContainsFunc(keysListener(), func(k key) bool { return k.name == base }):
		return noEffect(base + " applies to the whole node")
	case listener != strings.ToLower(listener), mechanism != "" && (strings.HasPrefix(base, "ssl.") || base == "sasl.enabled.mechanisms"):
		return nil, &RefusedKeyError{Setting: s, Reason: "Kafka would ignore this key: write the listener in lower case, and a mechanism only before that mechanism's settings"}
	case !k.rule.check(s.Value):
		return nil, &ValueError{Setting: s, Allowed: k.rule.allowed()}
	case base == jaasKey && listener != "":
		return nil, checkJAAS(s, strings.ToUpper(mechanism))
	}
	return nil, nil
}

func checkJAAS(s Setting, mechanism string) error {
	switch login, err := jaas.Parse(s.Value); {
	case err != nil:
		return &RefusedKeyError{Setting: s, Reason: err.Error()}
	case mechanism != "" && !login.Serves(mechanism):
		return &RefusedKeyError{Setting: s, Reason: "the login module must be " + jaas.ModuleFor(mechanism)}
	}
	return nil
}

// classifyUnknown tolerates the keys of other Kafka distributions and versions, but neither
// unknown security settings nor mistakes on the command line.
func classifyUnknown(index map[string]key, s Setting, base string) (*Warning, error) {
	nearest := Nearest(base, slices.Collect(maps.Keys(index)))
	security := IsSecurityKey(base, nearest) || base != s.Key && (strings.Contains(base, "sasl.") || strings.Contains(base, "ssl."))
	if s.Source == SourceEnvironment && strings.HasPrefix(s.File, ownPrefix) && base == s.Key {
		security = misspellsSecurityKey(base, nearest) // users have variables of their own with this prefix
	}
	if s.Source == SourceFlag || security && s.Value != "" {
		return nil, &UnknownKeyError{Setting: s, Nearest: nearest}
	}
	return &Warning{Setting: s, Message: "has no effect: unknown key" + notThere(nearest)}, nil
}

// assignment shows a setting in an error, without a value that may be secret.
func (s Setting) assignment() string {
	if s.fromProvider || properties.IsSecret(s.Key) {
		return s.Key
	}
	return s.Key + "=" + strconv.Quote(s.Value)
}
