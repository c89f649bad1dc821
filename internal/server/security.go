package server

import (
	"context"

	"tidemark/internal/broker/admin"
	"tidemark/internal/broker/api"
	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/auth"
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

// credential looks a SCRAM credential up in the newest image.
func (b *Broker) credential(user, mechanism string) (auth.Credential, bool) {
	e, ok := b.Image().Scram(meta.ScramID{User: user, Mechanism: mechanism})
	if !ok || e.Fault != nil {
		return auth.Credential{}, false // an old password must not outlive its change
	}
	c := credentialOf(e.Record)
	c.Generation, c.IsCopy = int64(e.CreateRevision), e.Record.Mirror != ""
	return c, true
}

// SetCredentials stores SCRAM credentials in one transaction.
func (b *Broker) SetCredentials(ctx context.Context, set []meta.ScramRecord) error {
	return admin.NewSecurity(b.session, b.adminGate(), b.reservedChanges()).ChangeCredentials(ctx, set, nil)
}
