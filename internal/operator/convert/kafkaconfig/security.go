package kafkaconfig

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"tidemark/internal/base/properties"
	"tidemark/internal/broker/listeners"
	"tidemark/internal/config"
	"tidemark/internal/protocol/auth"
	"tidemark/internal/protocol/auth/jaas"
	"tidemark/internal/protocol/auth/tlsconfig"
)

const (
	kafkaSecurity = "org.apache.kafka.common.security."
	jaasKey       = "sasl.jaas.config"
)

var modulePackages = map[string]string{
	jaas.Plain:    kafkaSecurity + "plain.",
	jaas.Scram:    kafkaSecurity + "scram.",
	jaas.OAuth:    kafkaSecurity + "oauthbearer.",
	jaas.Kerberos: "com.sun.security.auth.module.",
}

func encodeLogin(mechanism string, options map[string]string) string {
	module := jaas.ModuleFor(mechanism)
	return modulePackages[module] + jaas.Entry{Module: module, Options: options}.Encode()
}

// addListeners writes every security setting with its listener's prefix, because the defaults differ.
func (n Node) addListeners(props map[string]string) (err error) {
	cfg, between := n.Config, listeners.InterBroker(n.Config)
	protocols := map[string]string{}
	for _, l := range n.Network.Bound {
		if l.Name == controllerListener || l.Name == loopbackListener {
			return fmt.Errorf("rename the listener %s, because Kafka needs that name for itself", l.Name)
		}
		protocols[l.Name] = cfg.Protocol(l.Name)
		own := map[string]string{}
		if cfg.HasTLS(l.Name) {
			err = errors.Join(err, addTLS(own, cfg, l.Name))
		}
		if cfg.HasSASL(l.Name) {
			err = errors.Join(err, addSASL(own, cfg, l.Name))
		}
		addPrefixed(props, l.Name, own)
	}
	alone := len(n.Network.Voters) == 1
	for _, l := range n.Network.Added {
		// SCRAM cannot work before the controllers have a quorum, so they share a generated password.
		login := map[string]string{"username": n.User, "password": n.Password, "user_" + n.User: n.Password}
		own := map[string]string{}
		protocols[l.Name] = "SASL_PLAINTEXT"
		if !alone && cfg.HasTLS(between) {
			protocols[l.Name] = "SASL_SSL"
			err = errors.Join(err, addTLS(own, cfg, between))
		}
		own["sasl.enabled.mechanisms"] = auth.Plain
		own["plain."+jaasKey] = encodeLogin(auth.Plain, login)
		addPrefixed(props, l.Name, own)
	}
	props["controller.listener.names"] = controllerListener
	props["controller.quorum.voters"] = strings.Join(n.Network.Voters, ",")
	props["sasl.mechanism.controller.protocol"] = auth.Plain
	props["listeners"] = joinListeners(slices.Concat(n.Network.Bound, n.Network.Added))
	props["advertised.listeners"] = joinListeners(n.Network.Advertised)
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(protocols)) {
		pairs = append(pairs, name+":"+protocols[name])
	}
	props["listener.security.protocol.map"] = strings.Join(pairs, ",")
	if alone {
		props["inter.broker.listener.name"] = loopbackListener
		props["sasl.mechanism.inter.broker.protocol"] = auth.Plain
		return err
	}
	props["inter.broker.listener.name"] = between
	return errors.Join(err, addPeerLogin(props, cfg, between))
}

func joinListeners(all []config.Listener) string {
	texts := make([]string, len(all))
	for i, l := range all {
		texts[i] = l.String()
	}
	return strings.Join(texts, ",")
}

func prefixOf(listener string) string { return "listener.name." + strings.ToLower(listener) + "." }

func addPrefixed(props map[string]string, listener string, own map[string]string) {
	for key, value := range own {
		props[prefixOf(listener)+key] = value
	}
}

// addTLS names the type of each store, which Tidemark recognizes by its content. A PEM key is written
// inline, because Kafka reads neither a separate key file nor any form but PKCS #8.
func addTLS(own map[string]string, cfg *config.Broker, listener string) error {
	settings := cfg.ListenerSettings(listener, "")
	for key, value := range settings {
		if strings.HasPrefix(key, "ssl.") && key != "ssl.key.location" {
			own[key] = value
		}
	}
	own["ssl.client.auth"] = cfg.ClientAuth(listener)
	if err := errors.Join(addStore(own, "ssl.keystore."), addStore(own, "ssl.truststore.")); err != nil {
		return fmt.Errorf("listener %s: %w", listener, err)
	}
	if own["ssl.truststore.type"] == "PEM" {
		delete(own, "ssl.truststore.password")
	}
	if own["ssl.keystore.type"] != "PEM" {
		return nil
	}
	key, chain, err := tlsconfig.KeyAsPEM(settings)
	if err != nil {
		return fmt.Errorf("listener %s: %w", listener, err)
	}
	for _, name := range []string{"ssl.keystore.location", "ssl.keystore.password", "ssl.key.password"} {
		delete(own, name)
	}
	own["ssl.keystore.key"] = key
	own["ssl.keystore.certificate.chain"] = chain
	return nil
}

func addStore(own map[string]string, prefix string) (err error) {
	file := own[prefix+"location"]
	if own[prefix+"certificates"]+own[prefix+"certificate.chain"] != "" {
		own[prefix+"type"] = "PEM"
		return nil
	}
	if file == "" {
		return nil
	}
	content, err := properties.ReadBytes(file)
	switch {
	case err != nil:
		return err
	case bytes.HasPrefix(content, []byte{0xfe, 0xed, 0xfe, 0xed}):
		own[prefix+"type"] = "JKS"
	case bytes.Contains(content, []byte("-----BEGIN ")):
		own[prefix+"type"] = "PEM"
	case own[prefix+"password"] == "":
		return fmt.Errorf("%s is neither PEM nor a store with a password, so Kafka cannot read it", file)
	default:
		own[prefix+"type"] = "PKCS12"
	}
	own[prefix+"location"], err = filepath.Abs(file)
	return err
}

func addSASL(own map[string]string, cfg *config.Broker, listener string) (err error) {
	mechanisms := cfg.Mechanisms(listener)
	own["sasl.enabled.mechanisms"] = strings.Join(mechanisms, ",")
	for _, mechanism := range mechanisms {
		prefix := strings.ToLower(mechanism) + "."
		settings := cfg.ListenerSettings(listener, mechanism)
		login, _ := cfg.Login(listener, mechanism)
		own[prefix+jaasKey] = encodeLogin(mechanism, login.Options)
		if ms, set := settings["connections.max.reauth.ms"]; set {
			own[prefix+"connections.max.reauth.ms"] = ms
		}
		switch mechanism {
		case auth.Plain:
			if len(login.Prefixed("user_")) == 0 {
				err = errors.Join(err, fmt.Errorf("listener %s checks PLAIN passwords against SCRAM credentials, "+
					"which Kafka cannot: list the users in %splain.%s, or disable PLAIN",
					listener, prefixOf(listener), jaasKey))
			}
		case auth.GSSAPI:
			copyPrefixed(own, settings, "sasl.kerberos.")
		case auth.OAuthBearer:
			err = errors.Join(err, addOAuth(own, settings, listener))
		}
	}
	return err
}

func copyPrefixed(own, settings map[string]string, prefix string) {
	for key, value := range settings {
		if strings.HasPrefix(key, prefix) {
			own[key] = value
		}
	}
}

func addOAuth(own, settings map[string]string, listener string) error {
	const prefix = "sasl.oauthbearer."
	copyPrefixed(own, settings, prefix)
	// Kafka's default handler would accept unsigned tokens.
	own["oauthbearer.sasl.server.callback.handler.class"] = kafkaSecurity + "oauthbearer.OAuthBearerValidatorCallbackHandler"
	if settings[prefix+"expected.issuer"] == "" {
		own[prefix+"allow.unverified.issuer"] = "true"
	}
	if settings[prefix+"expected.audience"] == "" && !strings.EqualFold(settings[prefix+"allow.unverified.audience"],
		"true") {
		return fmt.Errorf("listener %s accepts only tokens without an audience, which Kafka cannot: "+
			"set %sexpected.audience", listener, prefix)
	}
	return nil
}

// addPeerLogin gives the inter-broker listener the credentials with which the node reaches the others.
func addPeerLogin(props map[string]string, cfg *config.Broker, listener string) error {
	peer, err := listeners.PeerClient(cfg)
	if err != nil || peer.SASL == nil {
		return err
	}
	mechanism := peer.SASL.Mechanism
	prefix := prefixOf(listener) + strings.ToLower(mechanism) + "."
	options := map[string]string{}
	login, hasOwn := cfg.Login(listener, mechanism)
	if shared, _ := cfg.Setting(jaasKey); !hasOwn {
		login, _ = jaas.Parse(shared.Value) // PeerClient has parsed it
	}
	maps.Copy(options, login.Options)
	if peer.SASL.Username != "" {
		options["username"] = peer.SASL.Username
		options["password"] = peer.SASL.Password
	}
	if mechanism == auth.OAuthBearer {
		props[prefix+"sasl.login.callback.handler.class"] = kafkaSecurity + "oauthbearer.OAuthBearerLoginCallbackHandler"
	}
	props[prefix+jaasKey] = encodeLogin(mechanism, options)
	props["sasl.mechanism.inter.broker.protocol"] = mechanism
	return nil
}
