package returnplan

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// A return can give Kafka all ACLs and quotas that apply here, or those that were changed since the failover.
// It removes only those that were removed here.

// AllowEveryone is the broker setting that opens the resources without ACLs.
const AllowEveryone = "allow.everyone.if.no.acl.found"

// carried has Kafka's present ACLs and quotas, if the plan changes them, and the permissions that must survive that.
type carried struct {
	acls   map[acl.Binding]bool
	quotas map[meta.QuotaKey]string
	needs  []outcome.Need
}

func bindings(list []ACL) map[acl.Binding]bool {
	set := map[acl.Binding]bool{}
	for _, a := range list {
		set[a.Binding] = true
	}
	return set
}

func quotaValues(list []Quota) map[meta.QuotaKey]string {
	values := map[meta.QuotaKey]string{}
	for _, q := range list {
		values[q.QuotaKey] = q.Value
	}
	return values
}

func planSecurity(p *Planning, changed changes) (c carried) {
	if p.carries(meta.CarryACLs) || changed.hasACLs {
		c.acls = planACLs(p)
	}
	if c.acls != nil {
		c.needs = findNeeds(p)
	}
	wanted := changed.quotas
	if p.carries(meta.CarryQuotas) {
		wanted = slices.Concat(wanted, p.Facts.Security.Quotas)
	}
	if len(wanted) > 0 {
		c.quotas = planQuotas(p, quotaValues(wanted))
	}
	return c
}

// planACLs plans the ACLs to add, and returns those that Kafka has. It returns nil, and blocks, if none can be added.
func planACLs(p *Planning) map[acl.Binding]bool {
	d, security := p.Draft, p.Facts.Security
	switch failure := security.KafkaACLs.Failure; {
	case failure.Is(errcode.SecurityDisabled):
		d.Notes.Add(Blocker("no-authorizer", "Kafka has no authorizer, so it cannot take ACLs. "+
			"Set authorizer.class.name there, or add --no-carry and leave acls out of --carry."))
		return nil
	case failure.Is(errcode.ClusterAuthorizationFailed), d.Kafka.Denied.Has(acl.Alter):
		d.Deny(acl.Alter, OnCluster, "the cluster, to add ACLs.")
		return nil
	case failure != nil:
		d.Notes.Add(Blocker("changes-unknown", "Cannot read Kafka's ACLs: %s.", failure.Text))
		return nil
	}
	present, left := bindings(security.KafkaACLs.Items), 0
	for _, a := range security.ACLs {
		_, isChanged := slices.BinarySearchFunc(p.Facts.Changes.ACLs, a.Binding, acl.Compare)
		switch {
		case present[a.Binding], !isChanged && !p.carries(meta.CarryACLs):
		case a.IsOfFence:
			d.Notes.AddFor(findings.FenceACLs, a.String())
		case isChanged && a.IsForeign:
			d.Notes.AddFor(findings.ACLsStay, a.String())
		case a.IsExcluded || a.IsForeign:
			left++
		default:
			d.Return.ACLs = append(d.Return.ACLs, a.Binding)
		}
	}
	slices.SortFunc(d.Return.ACLs, acl.Compare)
	if left > 0 {
		d.Notes.Add(Warning("acls-left", "%d ACLs are not carried, "+
			"because they belong to another mirror or are outside this mirror's ACL filter.", left))
	}
	if outcome.MayLockOutBrokers(present, d.Return.ACLs, security.MayAllowEveryone) {
		d.Notes.Add(Blocker("broker-lockout", "The ACLs on the cluster could lock out Kafka's own brokers, "+
			"which no abort can undo. Either one of them denies ClusterAction to every user, or Kafka has no ACL on the "+
			"cluster yet and its brokers may rely on %s. Create these ACLs at Kafka yourself, "+
			"together with the brokers' grants, or add CLUSTER to mirror.acl.exclude.", AllowEveryone))
	}
	if outcome.RemovesBrokerGrant(d.Return.Deletions.ACLs) {
		d.Notes.Add(Blocker("broker-lockout", "Removing an ACL that allows ClusterAction could lock out Kafka's own "+
			"brokers. Remove it at Kafka yourself, or add CLUSTER to mirror.acl.exclude."))
	}
	return present
}

// applicationNeeds are the operations that running applications use.
var applicationNeeds = map[acl.ResourceType][]acl.Operation{
	acl.Topic: {acl.Read, acl.Write}, acl.Group: {acl.Read}, acl.TransactionalID: {acl.Write},
}

// findNeeds lists the permissions that the carried ACLs must not take away.
func findNeeds(p *Planning) (needs []outcome.Need) {
	need := func(user User, resource acl.ResourceType, names []string, operations ...acl.Operation) {
		for _, name := range names {
			for _, op := range operations {
				needs = append(needs, outcome.Need{
					Principal: user.Principal, Operation: op, Resource: resource, Name: name, MayBeAnyone: user.IsGuessed,
				})
			}
		}
	}
	f, ret := p.Facts, p.Draft.Return
	writer, reader := f.Kafka.User, f.Mirror.User
	topics, groups := f.returning()
	need(writer, acl.Cluster, []string{acl.ClusterName}, acl.Alter, acl.AlterConfigs, acl.ClusterAction)
	need(writer, acl.Topic, topics, acl.Describe, acl.Read, acl.Write, acl.Delete, acl.DescribeConfigs, acl.AlterConfigs)
	need(writer, acl.Group, groups.Names, acl.Read)
	need(writer, acl.Group, groups.Shares, acl.AlterConfigs, acl.DescribeConfigs)
	need(reader, acl.Group, groups.Shares, acl.DescribeConfigs)
	need(writer, acl.TransactionalID, []string{planrecord.TransactionalPrefix}, acl.Write)
	need(writer, acl.Topic, planrecord.DeletedNames(ret.Deletions.Topics), acl.Describe, acl.Delete)
	need(writer, acl.Group, planrecord.DeletedGroups(ret.Deletions), acl.Describe, acl.Delete)
	need(reader, acl.Topic, topics, acl.Describe, acl.Read, acl.DescribeConfigs)
	need(reader, acl.Group, groups.Names, acl.Describe)
	need(reader, acl.Cluster, []string{acl.ClusterName}, acl.Describe, acl.DescribeConfigs)
	for _, b := range ret.ACLs {
		namesMoved := b.Resource == acl.Topic && planrecord.Has(topics, b.Name) ||
			b.Resource == acl.Group && planrecord.Has(groups.Names, b.Name)
		coversOthers := b.Pattern != acl.Literal || !namesMoved
		if f.Security.MayAllowEveryone && coversOthers {
			need(User{Principal: "any other user of Kafka"}, b.Resource, []string{b.Name}, applicationNeeds[b.Resource]...)
		}
	}
	return needs
}

// planQuotas plans the quotas to set or remove, and returns those that Kafka has, or nil if it does not say.
func planQuotas(p *Planning, wanted map[meta.QuotaKey]string) (present map[meta.QuotaKey]string) {
	d, listed := p.Draft, p.Facts.Security.KafkaQuotas
	failure := listed.Failure
	if failure == nil {
		present = quotaValues(listed.Items)
		d.Return.Quotas = outcome.PlanQuotas(present, wanted)
		failure = Ask(p.Draft, p.Facts.Known.Quotas, QuotaQuestion{Changes: d.Return.Quotas})
	}
	if failure.Is(errcode.ClusterAuthorizationFailed) {
		d.Deny(acl.AlterConfigs, OnCluster, "the cluster, to set quotas.")
	} else if listed.Failure != nil {
		d.Notes.Add(Blocker("quotas", "Cannot read Kafka's quotas: %s.", failure.Text))
	} else if failure != nil {
		d.Notes.Add(Blocker(d.blockerCode("quotas", failure), "Kafka rejects the quotas: %s. Change them here, "+
			"or add --no-carry and leave quotas out of --carry.", failure.Text))
	}
	return present
}

// listDifferences lists the ACLs, quotas, users and topics that only one cluster has after the return.
func listDifferences(p *Planning) {
	f := p.Facts
	list := func(what string, unread bool, failure *Failure, differences func(*Planning) []returnapi.Difference) {
		if !unread {
			p.Shown.Differences = append(p.Shown.Differences, differences(p)...)
			return
		}
		p.Draft.Notes.Add(Warning("uncompared", "These could not be compared with Kafka's").About(what).
			Explains("Kafka's %s could not be compared with those here: %s.", what, phrase.Brief(failure.Text)))
	}
	list("ACLs", f.Security.KafkaACLs.Unread, f.Security.KafkaACLs.Failure, differentACLs)
	if len(f.Security.Quotas) > 0 && !p.carries(meta.CarryQuotas) {
		list("quotas", f.Security.KafkaQuotas.Unread, f.Security.KafkaQuotas.Failure, differentQuotas)
	}
	list("users", f.Security.Users.Unread, f.Security.Users.Failure, func(*Planning) []returnapi.Difference {
		return differentUsers(p)
	})
	list("topics", f.OnlyAtKafka.Unread, f.OnlyAtKafka.Failure, differentTopics)
	p.Shown.Users = missingUsers(p)
	for _, u := range p.Shown.Users {
		if f.Security.UsesScram && len(u.Mechanisms) > 0 {
			p.Draft.Notes.AddFor(findings.UsersStay, u.Name)
		}
	}
	p.Draft.Notes.Add(noteUncompared)
}

// Differences returns the names that only one side has, with what becomes of them.
func Differences(kind string, here, atKafka map[string]bool, onlyHere, onlyAtKafka string) (all []returnapi.Difference) {
	list := func(has, lacks map[string]bool, where, effect string) {
		for _, name := range slices.Sorted(maps.Keys(has)) {
			if has[name] && !lacks[name] {
				all = append(all, returnapi.Difference{Kind: kind, Name: name, OnlyAt: where, Effect: effect})
			}
		}
	}
	list(atKafka, here, "kafka", onlyAtKafka)
	list(here, atKafka, "here", onlyHere)
	return all
}

// recommendForNewCluster makes it the default to carry all ACLs or quotas to a cluster that replaces the source.
func (p *Planning) recommendForNewCluster(kind string) {
	if !p.Facts.IsSource() {
		p.toCarry = append(p.toCarry, kind)
	}
}

// differentACLs leaves out those of the return's own user, and those that the mirror does not copy.
func differentACLs(p *Planning) []returnapi.Difference {
	security, ret := p.Facts.Security, p.Draft.Return
	names := func(list []ACL) map[string]bool {
		set := map[string]bool{}
		for _, a := range list {
			isAdmins := len(p.Request.AdminConfig) > 0 && a.Principal == p.Facts.Kafka.User.Principal
			set[a.String()] = !a.IsExcluded && !isAdmins
		}
		return set
	}
	after := slices.Clone(security.KafkaACLs.Items)
	for _, b := range ret.ACLs { // the plan's difference shows them
		after = append(after, ACL{Binding: b})
	}
	atKafka := names(after)
	for _, b := range ret.Deletions.ACLs {
		delete(atKafka, b.String())
	}
	all := Differences("acl", names(security.ACLs), atKafka, "will not apply at Kafka", "will apply on both clusters")
	if !p.carries(meta.CarryACLs) && slices.ContainsFunc(all, func(d returnapi.Difference) bool { return d.OnlyAt == "here" }) {
		p.Draft.Notes.Add(Detail("carry", "--carry acls gives Kafka the ACLs that only this cluster has."))
		if !security.KafkaACLs.Failure.Is(errcode.SecurityDisabled) {
			p.recommendForNewCluster(meta.CarryACLs)
		}
	}
	return all
}

// differentQuotas lists the quotas here that will not apply at Kafka.
func differentQuotas(p *Planning) (all []returnapi.Difference) {
	atKafka := quotaValues(p.Facts.Security.KafkaQuotas.Items)
	for _, q := range p.Draft.Return.Quotas { // the plan's difference shows them
		atKafka[q.QuotaKey] = q.After
	}
	for _, q := range outcome.PlanQuotas(atKafka, quotaValues(p.Facts.Security.Quotas)) {
		p.recommendForNewCluster(meta.CarryQuotas)
		p.Draft.Notes.Add(Detail("carry", "--carry quotas gives Kafka the quotas that only this cluster has."))
		all = append(all, returnapi.Difference{
			Kind: "quota", Name: fmt.Sprintf("%s: %s", q.QuotaKey, q.After), OnlyAt: "here", Effect: "will not apply at Kafka",
		})
	}
	return all
}

// differentTopics lists the topics that are created at Kafka, and Kafka's that were deleted here or never mirrored.
func differentTopics(p *Planning) []returnapi.Difference {
	here, atKafka := map[string]bool{}, map[string]bool{}
	for _, name := range p.Facts.OnlyAtKafka.Items {
		atKafka[name] = !p.Draft.Return.Deletions.HasTopic(name)
	}
	for _, t := range p.Topics {
		here[t.Name] = t.Plan.Mode == meta.ModeCreate
	}
	return Differences("topic", here, atKafka, "is created at Kafka", "stays at Kafka and is mirrored here")
}

// SharedACLs returns the mirrored ACLs that Kafka has without a return, and the earlier ones that the source has revoked.
// Both are sorted, and leave out those that Kafka's brokers or the return's user may need.
func SharedACLs(security Security, user string, earlier []acl.Binding) (shared, revoked []acl.Binding) {
	if security.KafkaACLs.Unread {
		return earlier, nil
	}
	isForeign := map[acl.Binding]bool{}
	for _, a := range security.ACLs {
		isForeign[a.Binding] = a.IsForeign
	}
	for _, a := range security.KafkaACLs.Items {
		mayBeNeeded := a.Permission == acl.Allow && a.Principal == user || outcome.RemovesBrokerGrant([]acl.Binding{a.Binding})
		_, wasShared := slices.BinarySearchFunc(earlier, a.Binding, acl.Compare)
		foreign, isHere := isForeign[a.Binding]
		switch {
		case a.IsExcluded || mayBeNeeded || foreign:
		case isHere:
			shared = append(shared, a.Binding)
		case wasShared:
			revoked = append(revoked, a.Binding)
		}
	}
	return shared, revoked
}
