package broker

import (
	"context"
	"fmt"
	"net"
	"time"

	"tidemark/internal/auth"
	"tidemark/internal/broker/api"
	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
)

// access is what decides who may do what; nil if the configuration asks for none.
func (b *Broker) access() *api.Access {
	s := &b.cfg.Security
	if !s.Authorizes() {
		return nil
	}
	super := make(map[string]bool)
	for _, p := range config.Principals(s.SuperUsersText) {
		super[p] = true
	}
	return api.NewAccess(acl.Rules{SuperUsers: super, AllowIfNone: s.AllowIfNoACL})
}

// verifier checks log-ins by the credentials of the newest image.
func (b *Broker) verifier() *auth.Verifier {
	s := &b.cfg.Security
	return auth.NewVerifier(auth.Options{
		Mechanisms: s.Mechanisms, Lifetime: time.Duration(s.MaxReauthMs) * time.Millisecond, FailureDelay: time.Duration(s.FailureDelayMs) * time.Millisecond,
		Lookup: func(user, mechanism string) (auth.Credential, bool) {
			e, ok := b.Image().Scram(meta.ScramID{User: user, Mechanism: mechanism})
			if !ok || e.Fault != nil {
				return auth.Credential{}, false // an old password must not outlive its change
			}
			return credentialOf(e.Record), true
		},
	})
}

// addLogIn gives the properties of a client between brokers this node's own log-in;
// false if it has none where one is needed, which a node alone in its cluster never notices.
func (b *Broker) addLogIn(props map[string]string) bool {
	if !b.cfg.HasSASL(b.interBroker) {
		return true
	}
	if b.cfg.Security.JAAS == "" {
		props["security.protocol"] = "PLAINTEXT" // of a client that never connects
		return false
	}
	props["sasl.mechanism"], props["sasl.jaas.config"] = b.cfg.Security.InterBrokerMechanism, b.cfg.Security.JAAS
	return true
}

// refuseToDial says what another broker can't be reached without.
func (b *Broker) refuseToDial(_ context.Context, address string) (net.Conn, error) {
	return nil, fmt.Errorf("%s: listener %s requires SASL and this node has no credentials: set sasl.jaas.config, or another inter.broker.listener.name", address, b.interBroker)
}
