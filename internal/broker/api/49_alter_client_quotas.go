package api

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"tidemark/internal/broker/clients/quota"
	"tidemark/internal/core/meta"
	"tidemark/internal/protocol/wire"
)

// Quotas stores client quotas.
type Quotas interface {
	// AlterQuotas applies validated changes to one entity, all or none.
	AlterQuotas(ctx context.Context, e meta.Entity, changes []ConfigChange, validateOnly bool) error
}

// AlterClientQuotas (key 49): set or remove quotas (KIP-546).
//
// Behaviour
//   - All or nothing per entity. A bad entity, key or value is INVALID_REQUEST.
//
// Versions
//   - 1: flexible.
func (c *Call) alterClientQuotas(in *kmsg.AlterClientQuotasRequest) (kmsg.Response, error) {
	out := kmsg.NewPtrAlterClientQuotasResponse()
	for _, entry := range in.Entries {
		to := kmsg.NewAlterClientQuotasResponseEntry()
		for _, part := range entry.Entity {
			to.Entity = append(to.Entity, kmsg.AlterClientQuotasResponseEntryEntity{Type: part.Type, Name: part.Name})
		}
		entity, changes, err := quotaChanges(entry)
		if err != nil {
			err = wire.Errorf(wire.ErrInvalidRequest, "%v", err)
		} else {
			err = c.Quotas.AlterQuotas(c.Ctx, entity, changes, in.ValidateOnly)
		}
		if err != nil {
			to.ErrorCode, to.ErrorMessage = int16(c.failed(wire.KeyAlterClientQuotas, err)), MessageOf(err)
		}
		out.Entries = append(out.Entries, to)
	}
	return out, nil
}

func quotaChanges(entry kmsg.AlterClientQuotasRequestEntry) (e meta.Entity, changes []ConfigChange, err error) {
	if len(entry.Entity) == 0 {
		return e, nil, errors.New("a quota needs a user or a client id")
	}
	for _, part := range entry.Entity {
		if err := quota.Select(&e, part.Type, part.Name); err != nil {
			return e, nil, err
		}
	}
	twice := repeated(entry.Ops, func(op kmsg.AlterClientQuotasRequestEntryOp) string { return op.Key })
	for _, op := range entry.Ops {
		switch value, err := quota.FormatStored(op.Key, op.Value); {
		case twice[op.Key]:
			return e, nil, fmt.Errorf("quota %q is named more than once", op.Key)
		case op.Remove:
			changes = append(changes, ConfigChange{Name: op.Key, Op: ConfigDelete})
		case e.User == meta.Named("") || e.Client == meta.Named(""): // earlier releases stored these, so removing one is allowed
			return e, nil, errors.New("the user or client id of a quota must not be empty")
		case err != nil:
			return e, nil, err
		default:
			changes = append(changes, ConfigChange{Name: op.Key, Op: ConfigSet, Value: &value})
		}
	}
	return e, changes, nil
}
