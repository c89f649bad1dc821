package planning

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/planrecord"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// A return can give Kafka the ACLs and quotas that apply here. It removes none.

const allowEveryone = "allow.everyone.if.no.acl.found"

// carried is what the difference needs to know about the ACLs and quotas in a plan.
type carried struct {
	acls             map[acl.Binding]bool     // at Kafka; nil unless they are carried
	quotas           map[meta.QuotaKey]string // likewise
	needs            []outcome.Need
	mayAllowEveryone bool
}

func (svc *Service) checkCarry(kinds []string) error {
	for _, kind := range kinds {
		if kind != meta.CarryACLs && kind != meta.CarryQuotas {
			return fmt.Errorf("%w: cannot carry %q: use %s or %s", mirrorconfig.ErrSpec, kind, meta.CarryACLs, meta.CarryQuotas)
		}
	}
	if len(kinds) > 0 && localstate.FeatureLevel(svc.env) < meta.LevelCheckedPlans {
		return fmt.Errorf("--carry needs feature level %d: %w; run `tidemark cluster upgrade`", meta.LevelCheckedPlans, status.ErrState)
	}
	return nil
}

func (p *planner) carries(kind string) bool { return slices.Contains(p.ret.Carry, kind) }

// isOwn reports whether an ACL or a config was set here or copied by the return's mirror.
func (p *planner) isOwn(copiedBy string) bool { return localstate.BelongsTo(p.image, p.rec, copiedBy) }

func (p *planner) aclFilter() (mirrorconfig.ACLFilter, error) {
	settings, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	return mirrorconfig.NewACLFilter(settings.ACLInclude, settings.ACLExclude)
}

func (p *planner) planCarriedACLs(ctx context.Context) error {
	if !p.carries(meta.CarryACLs) {
		return nil
	}
	filter, err := p.aclFilter()
	if err != nil {
		return err
	}
	var fence *meta.SourceFence // the return removes it, so its grants protect nobody
	if p.rec.SourceClusterID == p.ret.ClusterID {
		fence = p.rec.SourceFence
	}
	present, err := kafkaaccess.ACLs(ctx, p.kafka, fence)
	switch code := source.CodeOf(err); {
	case code == errcode.SecurityDisabled:
		p.notes.Add(blocker("no-authorizer", "Kafka has no authorizer, so it cannot take ACLs. "+
			"Set authorizer.class.name there, or leave acls out of --carry."))
		return nil
	case code == errcode.ClusterAuthorizationFailed, !p.cluster.Allows(int8(acl.Alter)):
		p.notes.Add(p.denied(acl.Alter, "the cluster, to add ACLs."))
		p.needed.add(onCluster, acl.Alter)
		return nil
	case err != nil:
		return err
	}
	left := 0
	for e := range p.image.ACLs().All() {
		switch b := e.Record.Binding(); {
		case present[b]:
		case len(aclfence.Without([]source.ACL{aclfence.SourceACL(b)}, fence)) == 0:
			p.notes.AddFor(note.After.Of("fence-acls").Asks("These ACLs are not carried, "+
				"because they are removed with the switchover's fence. Add them at Kafka afterwards"), b.String())
		case filter.Copies(b) && p.isOwn(e.Record.Mirror):
			p.ret.ACLs = append(p.ret.ACLs, b)
		default:
			left++
		}
	}
	slices.SortFunc(p.ret.ACLs, acl.Compare)
	if left > 0 {
		p.notes.Add(warning("acls-left", "%d ACLs are not carried, "+
			"because they belong to another mirror or are outside this mirror's ACL filter.", left))
	}
	p.carried.acls = present
	settings, err := p.kafka.BrokerSettings(ctx, p.view.Controller)
	_, isSet := settings[allowEveryone] // Kafka hides the value
	p.carried.mayAllowEveryone = isSet || err != nil
	if outcome.MayLockOutBrokers(present, p.ret.ACLs, p.carried.mayAllowEveryone) {
		p.notes.Add(blocker("broker-lockout", "The ACLs on the cluster could lock out Kafka's own brokers, "+
			"which no abort can undo: one denies everyone, or they are its first and %s may be true. Create them at "+
			"Kafka yourself, together with the brokers' grants, or add CLUSTER to mirror.acl.exclude.", allowEveryone))
	}
	return p.findNeeds()
}

// findNeeds lists the permissions that the carried ACLs must not take away.
func (p *planner) findNeeds() error {
	reader, err := source.NewConfig(p.ret.Bootstrap, p.mirrorConfig())
	if err != nil {
		return err
	}
	need := func(user *source.Config, resource acl.ResourceType, names []string, operations ...acl.Operation) {
		for _, name := range names {
			for _, op := range operations {
				p.carried.needs = append(p.carried.needs, outcome.Need{Principal: user.Principal(), Operation: op, Resource: resource, Name: name, MayBeAnyone: !user.KnowsPrincipal()})
			}
		}
	}
	writer := p.kafka.Config()
	need(writer, acl.Cluster, []string{acl.ClusterName}, acl.Alter, acl.AlterConfigs, acl.ClusterAction)
	need(writer, acl.Topic, p.topics, acl.Describe, acl.Read, acl.Write, acl.Delete, acl.DescribeConfigs, acl.AlterConfigs)
	need(writer, acl.Group, p.moving.Names, acl.Read)
	need(writer, acl.Group, p.moving.Shares, acl.AlterConfigs, acl.DescribeConfigs)
	need(reader, acl.Group, p.moving.Shares, acl.DescribeConfigs)
	need(writer, acl.TransactionalID, []string{tasks.TransactionalPrefix}, acl.Write)
	need(reader, acl.Topic, p.topics, acl.Describe, acl.Read, acl.DescribeConfigs)
	need(reader, acl.Group, p.moving.Names, acl.Describe)
	need(reader, acl.Cluster, []string{acl.ClusterName}, acl.Describe, acl.DescribeConfigs)
	for _, b := range p.ret.ACLs {
		moves := b.Pattern == acl.Literal && (b.Resource == acl.Topic && planrecord.Has(p.topics, b.Name) ||
			b.Resource == acl.Group && planrecord.Has(p.moving.Names, b.Name))
		if !p.carried.mayAllowEveryone || moves {
			continue
		}
		for _, op := range applicationNeeds[b.Resource] {
			p.carried.needs = append(p.carried.needs, outcome.Need{Principal: "any other user of Kafka", Operation: op, Resource: b.Resource, Name: b.Name})
		}
	}
	return nil
}

// applicationNeeds are the operations that running applications use.
var applicationNeeds = map[acl.ResourceType][]acl.Operation{acl.Topic: {acl.Read, acl.Write}, acl.Group: {acl.Read}, acl.TransactionalID: {acl.Write}}

func (p *planner) quotasHere() map[meta.QuotaKey]string {
	quotas := map[meta.QuotaKey]string{}
	for e := range p.image.EntityConfigs() {
		if e.ID.Group != "" || !p.isOwn(e.Record.Mirror) {
			continue
		}
		for key, value := range e.Record.Configs {
			quotas[meta.QuotaKey{User: e.ID.User, Client: e.ID.Client, Key: key}] = value
		}
	}
	return quotas
}

func (p *planner) planCarriedQuotas(ctx context.Context) error {
	if !p.carries(meta.CarryQuotas) {
		return nil
	}
	present, err := kafkaaccess.Quotas(ctx, p.kafka)
	if err == nil {
		p.ret.Quotas, p.carried.quotas = outcome.PlanQuotas(present, p.quotasHere()), present
		err = kafkaaccess.CheckQuotas(ctx, p.kafka, p.ret.Quotas)
	}
	switch source.CodeOf(err) {
	case source.CodeNone:
		return err
	case errcode.ClusterAuthorizationFailed:
		p.notes.Add(p.denied(acl.AlterConfigs, "the cluster, to set quotas."))
		p.needed.add(onCluster, acl.AlterConfigs)
	default:
		p.notes.Add(blocker("quotas",
			"Kafka rejects the quotas: %v. Change them here, or leave quotas out of --carry.", err))
	}
	return nil
}
