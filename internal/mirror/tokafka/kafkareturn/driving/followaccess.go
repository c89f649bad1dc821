package driving

import (
	"context"
	"errors"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/protocol/source"
)

// followAccess lets the mirror maintain the ACLs, quotas and group configs that were set here and that Kafka has too.
// Otherwise a permission that is revoked at Kafka would be back after the next failover.
func (d *returnDriver) followAccess(ctx context.Context) error {
	acls, err := d.aclsToFollow(ctx)
	if err != nil {
		return err
	}
	entities, err := d.entitiesToFollow(ctx)
	if err != nil {
		return err
	}
	return d.Env.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		return control.HandOver(image, d.Mirror.Name, acls, entities, d.Env.Node.Me(), d.Env.Node.Limits()), nil
	})
}

// isUnlisted reports whether Kafka will not list ACLs or quotas to a return, which has then carried none.
func isUnlisted(err error) bool {
	code := source.CodeOf(err)
	return code == errcode.SecurityDisabled || code == source.CodeClusterAuthFailed || errors.Is(err, source.ErrTooOld)
}

// aclsToFollow leaves out what the mirror's filter does, because the mirror would remove that.
func (d *returnDriver) aclsToFollow(ctx context.Context) (acls []acl.Binding, err error) {
	image := d.Env.Node.Image()
	var own []acl.Binding
	for e := range image.ACLs().All() {
		if e.Record.Mirror == "" {
			own = append(own, e.Record.Binding())
		}
	}
	settings, _ := mirrorconfig.SettingsOf(d.Env.Config.Mirror, d.Mirror.Settings) // falls back to the node's
	if len(own) == 0 || settings.ACLSyncMs < 0 {
		return nil, nil
	}
	filter, err := mirrorconfig.NewACLFilter(settings.ACLInclude, settings.ACLExclude)
	if err != nil {
		return nil, err
	}
	atKafka, err := kafkaaccess.ACLs(ctx, d.Kafka)
	if isUnlisted(err) {
		return nil, nil
	}
	for _, b := range own {
		if atKafka[b] && filter.Copies(b) {
			acls = append(acls, b)
		}
	}
	return acls, err
}

// entitiesToFollow returns those that the return has changed at Kafka, and those whose quotas are equal there.
func (d *returnDriver) entitiesToFollow(ctx context.Context) (entities []meta.Entity, err error) {
	for _, c := range d.Ret.GroupSettings {
		entities = append(entities, meta.Entity{Group: c.Group})
	}
	for _, c := range d.Ret.Quotas {
		entities = append(entities, meta.Entity{User: c.User, Client: c.Client})
	}
	own := map[meta.Entity]map[string]string{}
	for e := range d.Env.Node.Image().EntityConfigs() {
		if e.ID.Group == "" && e.Record.Mirror == "" {
			own[e.ID] = e.Record.Configs
		}
	}
	if len(own) == 0 {
		return entities, nil
	}
	atKafka, err := kafkaaccess.Quotas(ctx, d.Kafka)
	if isUnlisted(err) {
		return entities, nil
	}
	for e, configs := range own {
		isEqual := true
		for key, value := range configs {
			isEqual = isEqual && atKafka[meta.QuotaKey{User: e.User, Client: e.Client, Key: key}] == value
		}
		if isEqual {
			entities = append(entities, e)
		}
	}
	return entities, err
}
