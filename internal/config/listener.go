package config

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/protocol/auth/jaas"
)

const (
	jaasKey     = "sasl.jaas.config"
	jaasFileKey = "sasl.jaas.file"
)

var listenerKey = regexp.MustCompile(`^listener\.name\.([^.]+)\.(?:(plain|scram-sha-256|scram-sha-512|oauthbearer|gssapi)\.)?(.+)$`)

// splitListenerKey splits listener.name.NAME.[MECHANISM.]KEY. Any other key is its own base.
func splitListenerKey(key string) (listener, mechanism, base string) {
	if m := listenerKey.FindStringSubmatch(key); m != nil {
		return m[1], m[2], m[3]
	}
	return "", "", key
}

// ListenerSetting returns the most specific explicit setting of a key for a listener and, optionally, a mechanism.
func (b *Broker) ListenerSetting(listener, mechanism, key string) (Setting, bool) {
	prefix := "listener.name." + strings.ToLower(listener) + "."
	for _, name := range []string{prefix + strings.ToLower(mechanism) + "." + key, prefix + key, key} {
		if s, ok := b.settings[name]; ok {
			return s, true
		}
	}
	return Setting{Key: key}, false
}

// ListenerSettings returns the explicit TLS and SASL settings of a listener, without prefixes.
func (b *Broker) ListenerSettings(listener, mechanism string) map[string]string {
	props := map[string]string{}
	for _, k := range keysListener() {
		if s, ok := b.ListenerSetting(listener, mechanism, k.name); ok {
			props[k.name] = s.Value
		}
	}
	return props
}

// Login returns a listener's own JAAS entry for a mechanism: the prefixed setting, or else that of the JAAS file.
func (b *Broker) Login(listener, mechanism string) (jaas.Entry, bool) {
	if s, _ := b.ListenerSetting(listener, mechanism, jaasKey); s.Key != jaasKey {
		if e, err := jaas.Parse(s.Value); err == nil && e.Serves(mechanism) {
			return e, true
		}
	}
	section, ok := b.jaasSections[strings.ToLower(listener)+".KafkaServer"]
	if !ok {
		section = b.jaasSections["KafkaServer"]
	}
	i := slices.IndexFunc(section, func(e jaas.Entry) bool { return e.Module == jaas.ModuleFor(mechanism) })
	if i < 0 {
		return jaas.Entry{}, false
	}
	return section[i], true
}

// AuthenticatesAs reports whether the node's JAAS entries, with which it connects to other nodes, name a user.
func (b *Broker) AuthenticatesAs(user string) bool {
	shared, _ := jaas.Parse(b.settings[jaasKey].Value) // the start reports a syntax error
	logins := []jaas.Entry{shared}
	for _, l := range b.Listeners {
		for _, mechanism := range b.Mechanisms(l.Name) {
			login, _ := b.Login(l.Name, mechanism)
			logins = append(logins, login)
		}
	}
	return slices.ContainsFunc(logins, func(e jaas.Entry) bool { return e.Options["username"] == user })
}

// Mechanisms returns the SASL mechanisms that a listener offers. Without TLS it offers PLAIN
// only when that is clearly meant: PLAIN is the only mechanism, or has a JAAS entry there.
func (b *Broker) Mechanisms(listener string) []string {
	const key = "sasl.enabled.mechanisms"
	if !b.HasSASL(listener) {
		return nil
	}
	s, set := b.ListenerSetting(listener, "", key)
	if !set {
		if _, ok := b.Login(listener, "GSSAPI"); ok {
			return []string{"GSSAPI"}
		}
		s.Value = keyIndex()[key].def
	}
	mechanisms := splitList(s.Value)
	if _, ok := b.Login(listener, "PLAIN"); ok || b.HasTLS(listener) || len(mechanisms) == 1 {
		return mechanisms
	}
	return slices.DeleteFunc(mechanisms, func(m string) bool { return m == "PLAIN" })
}

// ClientAuth returns a listener's ssl.client.auth. Kafka ignores the unprefixed key on SASL
// listeners (KIP-684), while files written for Tidemark rely on it. A JAAS entry for the
// listener, which Kafka requires, distinguishes the two.
func (b *Broker) ClientAuth(listener string) string {
	const key = "ssl.client.auth"
	s, set := b.ListenerSetting(listener, "", key)
	hasLogin := func(mechanism string) bool { _, ok := b.Login(listener, mechanism); return ok }
	if !set || s.Key == key && slices.ContainsFunc(b.Mechanisms(listener), hasLogin) {
		return "none"
	}
	return s.Value
}

// withoutControllers removes KRaft's controller listeners, on which Kafka serves no data.
func withoutControllers(listeners []Listener, names string) []Listener {
	controllers := splitList(strings.ToUpper(names))
	return slices.DeleteFunc(listeners, func(l Listener) bool { return slices.Contains(controllers, l.Name) })
}

// checkControllerClosed rejects a KRaft file whose controller.listener.names was lost or damaged.
func (b *Broker) checkControllerClosed(settings []Setting) error {
	isKRaft := slices.ContainsFunc(settings, func(s Setting) bool { return s.Key == "process.roles" })
	if isKRaft && slices.ContainsFunc(b.Listeners, func(l Listener) bool { return l.Name == "CONTROLLER" }) {
		return &RefusedKeyError{Setting: b.settings["listeners"], Reason: "CONTROLLER would serve data; remove it, or add it to controller.listener.names"}
	}
	return nil
}

func (b *Broker) readJAASFile() error {
	s := b.settings[jaasFileKey]
	if s.Value == "" {
		return nil
	}
	text, err := properties.ReadText(s.Value)
	if err == nil {
		b.jaasSections, err = jaas.ParseFile(s.Value, text)
	}
	if err != nil {
		return fmt.Errorf("%s: %s: %w", s.Where(), s.Key, err)
	}
	return nil
}

// listenerWarnings reports settings that do not reach a listener.
func (b *Broker) listenerWarnings() (warnings []Warning) {
	for _, key := range slices.Sorted(maps.Keys(b.settings)) {
		name, _, _ := splitListenerKey(key)
		if name != "" && !slices.ContainsFunc(b.Listeners, func(l Listener) bool { return strings.EqualFold(l.Name, name) }) {
			warnings = append(warnings, Warning{b.settings[key], "has no effect: this node opens no such listener"})
		}
	}
	for _, l := range b.Listeners {
		if s, set := b.ListenerSetting(l.Name, "", "ssl.client.auth"); set && b.HasTLS(l.Name) && s.Value != b.ClientAuth(l.Name) {
			warnings = append(warnings, Warning{s, "as in Kafka, it applies to a SASL_SSL listener only as listener.name." + strings.ToLower(l.Name) + "." + s.Key})
		}
		if s, _ := b.ListenerSetting(l.Name, "", "sasl.enabled.mechanisms"); b.HasSASL(l.Name) && len(splitList(s.Value)) > len(b.Mechanisms(l.Name)) {
			warnings = append(warnings, Warning{s, "listener " + l.Name + " has no TLS, so it offers PLAIN only with listener.name." + strings.ToLower(l.Name) + ".plain." + jaasKey})
		}
	}
	return warnings
}
