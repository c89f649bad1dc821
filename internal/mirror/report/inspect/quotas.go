package inspect

import (
	"context"

	"tidemark/internal/broker/clients/quota"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/verdict"
	"tidemark/internal/protocol/source"
)

// Quotas holds the entities that have a quota at the source. It is nil if they cannot be listed.
type Quotas map[meta.Entity]bool

// quotasOf leaves it to the sync of quotas to report a failure.
func quotasOf(ctx context.Context, c Client) Quotas {
	lister, ok := c.(interface {
		Quotas(context.Context) ([]source.Quota, error)
	})
	if !ok {
		return nil
	}
	listed, err := lister.Quotas(ctx)
	if err != nil {
		return nil
	}
	entities := Quotas{}
	for _, q := range listed {
		var e meta.Entity
		known := true
		for _, part := range q.Entity {
			known = known && quota.Select(&e, part.Type, part.Name) == nil
		}
		if known {
			entities[e] = true
		}
	}
	return entities
}

// Compare warns of the quotas that were set here for clients that have none at the source. The sync of
// quotas reports those that override one of the source's.
func (q Quotas) Compare(image *meta.Image) []verdict.Note {
	var limited []string
	for e := range image.EntityConfigs() {
		isOwnQuota := e.ID.Group == "" && e.Record != nil && e.Record.Mirror == "" && len(e.Record.Configs) > 0
		if q != nil && isOwnQuota && !q[e.ID] {
			limited = append(limited, e.ID.Clients())
		}
	}
	if len(limited) == 0 {
		return nil
	}
	return []verdict.Note{{Area: verdict.Features, Level: verdict.Warn, ID: verdict.IDAbout("own-quotas", limited...),
		Detail: "these clients have a quota here that the source does not have: " + phrase.Names(limited),
		Fix:    "remove those quotas with kafka-configs.sh, or accept this finding if they leave room for the production load"}}
}
