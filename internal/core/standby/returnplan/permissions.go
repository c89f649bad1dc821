package returnplan

import (
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/returnplan/returnapi"
)

// Permissions are those that are missing at Kafka.
type Permissions struct {
	// The writing user's are Needed, Helpful for speed, or Proving what the preview calls unproven.
	Needed, Helpful, Proving Grants
	// OfMirror are those that the mirror's own user needs.
	OfMirror Grants
	// Commands grant further optional ones.
	Commands []string
}

// Grants has the names of operations, as kafka-acls.sh takes them.
type Grants map[Resource][]string

// Resource is one at Kafka.
type Resource struct{ Kind, Name string }

// The resources without a name of their own. OnTransactional stands for the return's transactional ids.
var (
	OnCluster          = Resource{Kind: "cluster"}
	OnTransactional    = Resource{Kind: "transactional-id", Name: planrecord.TransactionalPrefix}
	OnAllTransactional = Resource{Kind: "all-transactional-ids"}
)

// OnTopic returns the resource of a topic.
func OnTopic(name string) Resource { return Resource{Kind: "topic", Name: name} }

// OnTopicPrefix returns the resource of the topics whose names begin with a prefix.
func OnTopicPrefix(prefix string) Resource { return Resource{Kind: "topic-prefix", Name: prefix} }

// OnGroup returns the resource of a group.
func OnGroup(name string) Resource { return Resource{Kind: "group", Name: name} }

// OperationNames has the operations that a plan can need.
var OperationNames = map[acl.Operation]string{
	acl.Read: "Read", acl.Write: "Write", acl.Create: "Create", acl.Delete: "Delete", acl.Alter: "Alter",
	acl.Describe: "Describe", acl.ClusterAction: "ClusterAction", acl.DescribeConfigs: "DescribeConfigs",
	acl.AlterConfigs: "AlterConfigs",
}

// Add includes operations on a resource.
func (g *Grants) Add(on Resource, operations ...acl.Operation) {
	if *g == nil {
		*g = Grants{}
	}
	for _, op := range operations {
		(*g)[on] = slices.Compact(planrecord.Sorted(append((*g)[on], OperationNames[op])))
	}
}

// Lacks says that the user lacks a permission.
func (d *Draft) Lacks(operation acl.Operation, on string) string {
	return fmt.Sprintf("%s (see --admin-config) lacks %s on %s", d.Kafka.User.Principal, operation, on)
}

// Deny blocks because the user lacks a permission. what describes the resource, or precedes its name.
func (d *Draft) Deny(operation acl.Operation, on Resource, what string) {
	d.Permissions.Needed.Add(on, operation)
	n := Blocker(returnapi.Denied, "%s lacks permissions at Kafka", d.Kafka.User.Principal).
		About(OperationNames[operation]).Explains("%s", d.Lacks(operation, what))
	if on == OnCluster || on == OnTransactional {
		d.Notes.Add(n)
	} else {
		d.Notes.AddFor(n, on.Name)
	}
}

// Require blocks unless the user has permissions on a topic.
func (d *Draft) Require(topic string, operations ...acl.Operation) {
	for _, operation := range operations {
		if d.Kafka.Access[topic].Denied.Has(operation) {
			d.Deny(operation, OnTopic(topic), "topics")
		}
	}
}

func (d *Draft) deniedGroups(operation acl.Operation, groups []string) []string {
	if len(groups) == 0 {
		return nil
	}
	return Ask(d, d.Known.DeniedGroups, GroupQuestion{Groups: groups, Operation: operation})
}

// RequireGroups blocks unless the user has a permission on groups.
func (d *Draft) RequireGroups(operation acl.Operation, groups []string) {
	for _, name := range d.deniedGroups(operation, groups) {
		d.Deny(operation, OnGroup(name), "groups")
	}
}

func (d *Draft) RequireTransactionalIDs() {
	d.transacts = true
	if Ask(d, d.Known.DeniedTransact, TransactQuestion{}) {
		d.Deny(acl.Write, OnTransactional, "transactional ids with the prefix "+planrecord.TransactionalPrefix)
	}
}

// IsReadable reports whether the user may read all topics and their settings. Otherwise Plan needs only the facts
// about permissions and groups.
func (f *Facts) IsReadable() bool {
	return !slices.ContainsFunc(f.Topics, func(t Topic) bool {
		denied := f.Kafka.Access[t.Name].Denied
		return denied.Has(acl.Read) || denied.Has(acl.DescribeConfigs)
	})
}

// checkAccess checks the permissions that every return needs.
func checkAccess(p *Planning) {
	d, f := p.Draft, p.Facts
	for _, t := range f.Topics {
		d.Require(t.Name, acl.Read, acl.DescribeConfigs)
		if f.IsSource() && planrecord.Has(f.Mirror.Limited, t.Name) {
			d.Require(t.Name, acl.AlterConfigs)
			if d.way().Produces {
				d.Notes.Add(Detail("fence-lifted", "Kafka's fence would also stop the copy, so it is removed BEFORE that. "+
					"A producer that still writes to Kafka then halts the return."))
			}
		}
		if !f.IsSource() || !planrecord.Has(f.Mirror.Fenced, t.Name) {
			if d.way().Produces {
				d.Require(t.Name, acl.Write)
			}
			continue
		}
		if f.Kafka.Denied.Has(acl.Alter) {
			d.Deny(acl.Alter, OnCluster, "the cluster, to remove the switchover's ACL fence.")
		}
		if f.Kafka.Access[t.Name].Denied.Has(acl.Write) && d.way().Produces {
			d.Return.LiftFence = true
			d.Notes.Add(noteLiftFence)
		} else {
			d.Notes.Add(Detail("fence",
				"The switchover's ACL fence keeps other writers out during the copy, and is removed at the end."))
		}
	}
}

// anticipateGrants adds what a user who cannot even read the topics will need next, so that one
// round of commands is usually enough.
func anticipateGrants(p *Planning) {
	missing, kafka := &p.Draft.Permissions, p.Facts.Kafka
	for _, name := range p.Request.Rebuild {
		missing.Needed.Add(OnTopic(name), acl.Create, acl.Delete)
	}
	for _, t := range p.Facts.Topics {
		if kafka.Access[t.Name].Denied.Has(acl.AlterConfigs) {
			missing.Needed.Add(OnTopic(t.Name), acl.AlterConfigs)
		}
	}
	for _, op := range []acl.Operation{acl.ClusterAction, acl.DescribeConfigs, acl.AlterConfigs, acl.Alter} {
		if kafka.Denied.Has(op) {
			missing.Helpful.Add(OnCluster, op)
		}
	}
	if p.Draft.way().Produces && Ask(p.Draft, p.Facts.Known.DeniedTransact, TransactQuestion{}) {
		missing.Needed.Add(OnTransactional, acl.Write)
	}
	p.Draft.RequireGroups(acl.Read, p.Facts.Groups.Names)
}

// checkMirror checks that this cluster can become the standby afterwards.
func checkMirror(p *Planning, c carried) {
	d, m := p.Draft, p.Facts.Mirror
	d.Notes.AddFor(Blocker("other-return", "Wait for the return of another mirror"), m.OtherReturns...)
	for _, name := range m.Restores {
		d.Notes.Add(Blocker("other-restore", "A restore at the source is in progress. "+
			"Let it finish, or run `tidemark mirror restore %s --to-source --abort`.", name))
	}
	if m.Want == meta.WantPaused {
		d.Notes.Add(Blocker("paused", "The mirror is paused. Resume it first."))
	}
	if !p.Facts.IsSource() {
		d.Notes.Add(note.Outcome.Of("new-source").Says("Kafka cluster %s becomes the mirror's source. "+
			"Its ACLs then replace the mirrored ones here.", d.Return.ClusterID))
		if len(m.Unfenced) > 0 {
			d.Notes.Add(Blocker("old-unfenced", "The old cluster still accepts writes, which nothing would copy, to %s. "+
				"Run `tidemark mirror fence %s`, or stop its producers yourself and add --no-fence.", phrase.Names(m.Unfenced), m.Name))
		}
		if len(m.Uncommitted) > 0 {
			d.Notes.Add(Blocker("old-transactions", "The old cluster can still commit a transaction in %s, despite its fence. "+
				"Wait until that has timed out, or abort it with kafka-transactions.sh.", phrase.Names(m.Uncommitted)))
		}
		if len(m.Limited) > 0 {
			d.Notes.Add(Warning("old-fence", "The old cluster stays fenced, and `mirror unfence` cannot change that after this "+
				"return. The result says how to remove the fence by hand."))
		} else if m.HasFence {
			d.Notes.Add(Warning("old-fence",
				"The old cluster keeps its ACL fence, and `mirror unfence` cannot remove it after this return."))
		}
		if !p.Facts.Early {
			d.Notes.AddFor(Blocker("still-mirrored", "Fail over the topics that still mirror the old cluster"),
				m.StillMirrored...)
		}
	}
	if m.LoginFailure != nil {
		d.Notes.Add(Blocker("mirror-login",
			"The mirror's own user cannot connect to Kafka (see --source-config): %s", m.LoginFailure.Text))
	}
	granted := outcome.Grants(slices.AppendSeq(slices.Clone(d.Return.ACLs), maps.Keys(c.acls)), m.User.Principal)
	for _, name := range slices.Sorted(maps.Keys(m.Denied)) {
		staysDenied := func(operation acl.Operation) bool {
			return m.Denied[name].Has(operation) && (len(d.Return.ACLs) == 0 || !granted(name, operation))
		}
		if staysDenied(acl.Read) || staysDenied(acl.DescribeConfigs) {
			d.Notes.AddFor(Blocker("mirror-denied", "The mirror's own user needs Read and DescribeConfigs to mirror"), name)
			d.Permissions.OfMirror.Add(OnTopic(name), acl.Read, acl.DescribeConfigs)
		}
	}
}
