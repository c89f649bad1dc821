package metasync

import (
	"context"
	"maps"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/protocol/source"
)

// What was set here while this cluster was the primary follows the source again as soon as the source has it too.

func (syncer *Syncer) adoptACLs(ctx context.Context, f mirrorconfig.ACLFilter, listed []source.ACL) error {
	stay := syncer.link.Record().Stay
	if stay == nil || len(stay.ACLs) == 0 {
		return nil
	}
	atSource := make(map[acl.Binding]bool, len(listed))
	for _, a := range listed {
		atSource[aclfence.BindingOf(a)] = true
	}
	var shared []acl.Binding
	for _, b := range stay.ACLs {
		if atSource[b] && f.Copies(b) {
			shared = append(shared, b)
		}
	}
	return syncer.adopt(ctx, shared, nil)
}

func (syncer *Syncer) adoptQuotas(ctx context.Context, atSource map[meta.Entity]map[string]string) error {
	stay := syncer.link.Record().Stay
	if stay == nil {
		return nil
	}
	var shared []meta.Entity
	for _, k := range stay.Quotas {
		e := meta.Entity{User: k.User, Client: k.Client}
		if maps.Equal(syncer.link.Node.Image().ConfigsOf(e), atSource[e]) {
			shared = append(shared, e)
		}
	}
	return syncer.adopt(ctx, nil, shared)
}

func (syncer *Syncer) adopt(ctx context.Context, acls []acl.Binding, entities []meta.Entity) error {
	link := syncer.link
	if len(acls)+len(entities) == 0 || link.Record().Want == meta.WantStopped || !syncer.writesSecurity(link.Node.Image()) {
		return nil
	}
	return link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		return control.HandOver(image, link.Name, acls, entities, link.Node.Me(), link.Node.Limits()), nil
	})
}
