package config

import (
	"slices"
	"strings"
)

// Security holds who clients are and what they may do.
type Security struct {
	Authorizer      string // off, acl
	AuthorizerClass string // Kafka's name of an authorizer; empty: as Authorizer says
	SuperUsersText  string // principals, separated by semicolons
	AllowIfNoACL    bool
	FailureDelayMs  int64

	AllowOpenStandby bool
}

// AllowOpenStandbyKey lets a node be more open than the source of a mirror.
const AllowOpenStandbyKey = "allow.open.standby"

// Authorizes reports whether access control entries decide anything on this node.
func (s *Security) Authorizes() bool { return s.Authorizer == "acl" || s.AuthorizerClass != "" }

// kafkaAuthorizers are the classes that authorizer=acl stands for.
var kafkaAuthorizers = []string{"org.apache.kafka.metadata.authorizer.StandardAuthorizer", "kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer"}

// keysSecurity lists authorization and SASL.
func keysSecurity() []key {
	return []key{
		{name: "authorizer", def: "off", rule: words("off", "acl"), bind: func(b *Broker) any { return &b.Security.Authorizer }, own: true,
			doc: "off allows every request; acl enforces ACLs like Kafka's StandardAuthorizer."},
		{name: "authorizer.class.name", def: "", rule: words(append([]string{""}, kafkaAuthorizers...)...), bind: func(b *Broker) any { return &b.Security.AuthorizerClass },
			doc: "Any of Kafka's built-in classes means authorizer=acl. Custom classes are not supported."},
		{name: "super.users", def: "", rule: text(), sensitive: true, bind: func(b *Broker) any { return &b.Security.SuperUsersText },
			doc: "Principals that bypass ACLs, separated by semicolons: User:CN=broker1;User:admin. Brokers must be listed or have CLUSTER_ACTION."},
		{name: "allow.everyone.if.no.acl.found", def: "false", rule: boolean(), bind: func(b *Broker) any { return &b.Security.AllowIfNoACL },
			doc: "Allow everyone to access resources that have no ACLs."},
		{name: AllowOpenStandbyKey, def: "false", rule: boolean(), own: true,
			bind: func(b *Broker) any { return &b.Security.AllowOpenStandby },
			doc: "For trials: run although a mirror's source requires credentials and a port of this node does not, " +
				"or although its ACLs are not enforced here. " +
				"Anyone who reaches the node can then read the records and the mirror's password."},
		{name: jaasFileKey, rule: text(), own: true, doc: "JAAS file with KafkaServer sections, which Kafka gets from -Djava.security.auth.login.config."},
		{name: "mirror.credential.allowlist", rule: listOf(), bind: func(b *Broker) any { return &b.Mirror.CredentialAllowlist }, own: true,
			doc: "Absolute files and directories with keytabs, tokens, keys and key stores that mirrors created through the API " +
				"may use. The word aws allows the node's AWS credentials."},
		{name: "connection.failed.authentication.delay.ms", def: "100", rule: longs(0), bind: func(b *Broker) any { return &b.Security.FailureDelayMs },
			doc: "Delay before responding to a failed authentication."},
	}
}

// Principals reads the value of super.users.
func Principals(text string) []string {
	return splitTrimmed(text, ";")
}

// HasTLS reports whether a listener speaks TLS.
func (b *Broker) HasTLS(listener string) bool { return strings.HasSuffix(b.Protocol(listener), "SSL") }

// HasSASL reports whether clients log in at a listener.
func (b *Broker) HasSASL(listener string) bool {
	return strings.HasPrefix(b.Protocol(listener), "SASL_")
}

// security checks who clients are and what they may do.
func (b *Broker) security(fault func(name, allowed string)) {
	b.betweenBrokers(fault)
	if s, set := b.settings["authorizer"]; set && strings.TrimSpace(s.Value) == "off" && b.Security.AuthorizerClass != "" {
		fault("authorizer", "acl, or unset, because authorizer.class.name asks for ACLs")
	}
	for _, p := range Principals(b.Security.SuperUsersText) {
		if kind, name, ok := strings.Cut(p, ":"); !ok || kind == "" || name == "" {
			fault("super.users", "a list of TYPE:NAME separated by semicolons, such as User:admin")
			return
		}
	}
}

// betweenBrokers checks the listener between brokers: one that isn't there would
// leave every replica of this node behind.
func (b *Broker) betweenBrokers(fault func(name, allowed string)) {
	isListener := func(name string) bool {
		return slices.ContainsFunc(b.Listeners, func(l Listener) bool { return l.Name == name })
	}
	switch {
	case b.InterBrokerListener != "" && b.InterBrokerProtocol != "":
		fault("security.inter.broker.protocol", "empty, because inter.broker.listener.name is set")
	case b.InterBrokerListener != "" && !isListener(b.InterBrokerListener):
		fault("inter.broker.listener.name", "the name of one of listeners, or empty")
	case b.InterBrokerProtocol != "" && !isListener(b.InterBrokerProtocol):
		fault("security.inter.broker.protocol", "the name of one of listeners; for a custom name, use inter.broker.listener.name")
	}
}
