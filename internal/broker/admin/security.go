package admin

import (
	"context"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/api"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

// Security changes ACLs and credentials (api.Security). A change is done when this
// node's image shows it: whoever was answered finds it enforced here.
type Security struct {
	session  *metadata.Session
	gate     Gate
	reserved Reserved
}

// NewSecurity returns a Security that commits through session.
func NewSecurity(session *metadata.Session, gate Gate, reserved Reserved) Security {
	return Security{session, gate, reserved}
}

var _ api.Security = Security{}

// catchUpTimeout ends the wait for a metadata store that has no quorum.
const catchUpTimeout = 10 * time.Second

// CatchUp implements api.Security.
func (s Security) CatchUp(ctx context.Context) error {
	ctx, cancel := clock.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, err := s.session.FreshImage(ctx)
	return KafkaError(err)
}

// ChangeACLs implements api.Security.
func (s Security) ChangeACLs(ctx context.Context, add, remove []acl.Binding) error {
	change := control.ACLChange{Add: add, Remove: remove}
	return s.gate.commit(ctx, s.session, Subject{}, func(i *meta.Image) ([]meta.Plan, error) {
		if err := s.reserved.CheckACLs(i, add, remove); err != nil {
			return nil, err
		}
		plans, err := control.ChangeACLs(i, change, s.session.Me(), s.session.Limits())
		if err != nil {
			return nil, err
		}
		record, err := control.RecordChanges(i, meta.Stay{ACLs: slices.Concat(add, remove)}, s.session.Me())
		return append(record, plans...), err
	})
}

// ChangeCredentials implements api.Security.
func (s Security) ChangeCredentials(ctx context.Context, set []meta.ScramRecord, remove []meta.ScramID) error {
	change := control.CredentialChange{Set: set, Delete: remove}
	// No mirror can copy Kafka's users, so a standby imports them. Only a client's request has a salted password.
	onlyImports := len(remove) == 0 && !slices.ContainsFunc(set, func(r meta.ScramRecord) bool {
		_, exists := s.session.Image().Scram(r.ID())
		return exists || len(r.SaltedPassword) > 0
	})
	return s.gate.commit(ctx, s.session, Subject{IsOfStandby: onlyImports}, func(i *meta.Image) ([]meta.Plan, error) {
		return control.ChangeCredentialsOnRequest(i, change, s.session.Me())
	})
}
