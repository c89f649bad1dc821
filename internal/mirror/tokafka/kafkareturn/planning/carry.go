package planning

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/deletions"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// A return can give Kafka all ACLs and quotas that apply here, or those that were changed since the failover.
// It removes only those that were removed here.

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
		if !slices.Contains([]string{meta.CarryACLs, meta.CarryQuotas, meta.CarryChanges}, kind) {
			return fmt.Errorf("%w: cannot carry %q: use %s, %s or %s", mirrorconfig.ErrSpec, kind,
				meta.CarryACLs, meta.CarryQuotas, meta.CarryChanges)
		}
		if kind == meta.CarryChanges && localstate.FeatureLevel(svc.env) < meta.LevelFaithful {
			return fmt.Errorf("--carry %s needs feature level %d: %w; run `tidemark cluster upgrade`",
				kind, meta.LevelFaithful, status.ErrState)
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

// sourceFence returns the switchover's fence at Kafka, or nil. The return removes it, so its grants protect nobody.
func (p *planner) sourceFence() *meta.SourceFence {
	if p.rec.SourceClusterID != p.ret.ClusterID {
		return nil
	}
	return p.rec.SourceFence
}

// recommendForNewCluster recommends carrying all ACLs or quotas to a cluster that replaces the source.
func (p *planner) recommendForNewCluster(kind string) {
	if p.rec.SourceClusterID != p.ret.ClusterID && !p.early && localstate.StoresAdvice(p.image) {
		p.changes.recommend(kind)
	}
}

func (p *planner) planCarriedACLs(ctx context.Context) error {
	all := p.carries(meta.CarryACLs)
	if some := p.carries(meta.CarryChanges) && p.changes.acls; !all && !some {
		return nil
	}
	filter, err := p.aclFilter()
	if err != nil {
		return err
	}
	changed, err := p.changedACLs()
	if err != nil {
		return err
	}
	fence := p.sourceFence()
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
		case present[b], !all && !changed[b]:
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
	if outcome.RemovesBrokerGrant(p.ret.Deletions.ACLs) {
		p.notes.Add(blocker("broker-lockout", "Removing an ACL that allows ClusterAction could lock out Kafka's own "+
			"brokers. Remove it at Kafka yourself, or add CLUSTER to mirror.acl.exclude."))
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
	need(writer, acl.Topic, deletions.Names(p.ret.Deletions.Topics), acl.Describe, acl.Delete)
	need(writer, acl.Group, deletions.GroupsOf(p.ret.Deletions), acl.Describe, acl.Delete)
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
	some := p.carries(meta.CarryChanges) && p.changes.quotas
	if !some && !p.carries(meta.CarryQuotas) {
		return nil
	}
	wanted := map[meta.QuotaKey]string{}
	if some {
		wanted = p.changedQuotas()
	}
	if p.carries(meta.CarryQuotas) {
		maps.Copy(wanted, p.quotasHere())
	}
	present, err := kafkaaccess.Quotas(ctx, p.kafka)
	if err == nil {
		p.ret.Quotas, p.carried.quotas = outcome.PlanQuotas(present, wanted), present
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
