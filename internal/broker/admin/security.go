package admin

import (
	"context"
	"slices"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
)

// Security changes ACLs and credentials (api.Security). A change is done when this
// node's image shows it: whoever was answered finds it enforced here.
type Security struct{ session *metadata.Session }

// NewSecurity returns a Security that commits through session.
func NewSecurity(session *metadata.Session) Security { return Security{session} }

var _ api.Security = Security{}

// ChangeACLs implements api.Security.
func (s Security) ChangeACLs(ctx context.Context, add, remove []acl.Binding) error {
	change := control.ACLChange{Add: add, Remove: remove}
	return KafkaError(s.session.Plan(ctx, func(i *meta.Image) ([]meta.Plan, error) {
		plans, err := control.ChangeACLs(i, change, s.session.Me(), s.session.Limits())
		if err != nil {
			return nil, err
		}
		record, err := control.RecordChanges(i, meta.Stay{ACLs: slices.Concat(add, remove)}, s.session.Me())
		return append(record, plans...), err
	}))
}

// ChangeCredentials implements api.Security.
func (s Security) ChangeCredentials(ctx context.Context, set []meta.ScramRecord, remove []meta.ScramID) error {
	change := control.CredentialChange{Set: set, Delete: remove}
	return KafkaError(s.session.Plan(ctx, func(i *meta.Image) ([]meta.Plan, error) {
		plan, err := control.ChangeCredentials(i, change, s.session.Me())
		return []meta.Plan{plan}, err
	}))
}
