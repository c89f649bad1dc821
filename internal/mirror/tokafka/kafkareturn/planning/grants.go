package planning

import (
	"context"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// grantTarget is a resource at Kafka. kind is its option of kafka-acls.sh.
type grantTarget struct{ kind, name string }

var (
	onCluster       = grantTarget{kind: "cluster"}
	onTransactional = grantTarget{"transactional-id", tasks.TransactionalPrefix}
	// onAllTransactional has a kind of its own, because its pattern is not a prefix.
	onAllTransactional = grantTarget{kind: "all-transactional-ids"}
)

func onTopic(name string) grantTarget { return grantTarget{"topic", name} }
func onGroup(name string) grantTarget { return grantTarget{"group", name} }

// kafkaOperations are the names that kafka-acls.sh takes.
var kafkaOperations = map[acl.Operation]string{
	acl.Read: "Read", acl.Write: "Write", acl.Create: "Create", acl.Delete: "Delete", acl.Alter: "Alter", acl.Describe: "Describe",
	acl.ClusterAction: "ClusterAction", acl.DescribeConfigs: "DescribeConfigs", acl.AlterConfigs: "AlterConfigs",
}

// grants collects the permissions that one user lacks.
type grants map[grantTarget][]string

func (g *grants) add(on grantTarget, operations ...acl.Operation) {
	if *g == nil {
		*g = grants{}
	}
	for _, op := range operations {
		(*g)[on] = slices.Compact(slices.Sorted(slices.Values(append((*g)[on], kafkaOperations[op]))))
	}
}

// commands returns the commands for each kind of resource and set of operations.
func (g grants) commands(user *source.Config) (lines []string) {
	names := map[[2]string][]string{}
	for on, operations := range g {
		key := [2]string{on.kind, strings.Join(operations, " --operation ")}
		names[key] = append(names[key], on.name)
	}
	for _, key := range slices.SortedFunc(maps.Keys(names), func(a, b [2]string) int { return slices.Compare(b[:], a[:]) }) {
		for list := range slices.Chunk(slices.Sorted(slices.Values(names[key])), source.NamesPerGrant) {
			lines = append(lines, grantCommand(user, key[1], key[0], list))
		}
	}
	return lines
}

func grantCommand(user *source.Config, operations, kind string, names []string) string {
	on := source.Resources(kind, names)
	switch kind {
	case onCluster.kind:
		on = source.ClusterResource
	case onTransactional.kind:
		on += " --resource-pattern-type prefixed"
	case onAllTransactional.kind: // no denial has shown that it is safe, so pasting it must do nothing
		on = source.Resources(onTransactional.kind, []string{acl.Wildcard})
		return "# " + source.WildcardCaveat + "; otherwise: " + user.GrantCommand(operations, on)
	}
	return user.GrantCommand(operations, on)
}

// anticipateGrants adds what a user who cannot even read the topics will need next, so that one
// round of commands is usually enough.
func (p *planner) anticipateGrants(ctx context.Context) error {
	for _, name := range p.request.Rebuild {
		p.needed.add(onTopic(name), acl.Create, acl.Delete)
	}
	for _, name := range p.topics {
		if !p.access[name].Allows(int8(acl.AlterConfigs)) {
			p.needed.add(onTopic(name), acl.AlterConfigs)
		}
	}
	for _, op := range []acl.Operation{acl.ClusterAction, acl.DescribeConfigs, acl.AlterConfigs} {
		if !p.cluster.Allows(int8(op)) {
			p.helpful.add(onCluster, op)
		}
	}
	allowed, err := p.kafka.MayTransact(ctx, tasks.TransactionalPrefix+p.ret.ID)
	if err != nil {
		return err
	} else if !allowed {
		p.needed.add(onTransactional, acl.Write)
	}
	groups, err := p.settledGroups(ctx)
	if err != nil {
		return err
	}
	return p.requireGroups(ctx, groups.Names)
}

// requireGroups adds a blocker for each group whose offsets the user may not commit.
func (p *planner) requireGroups(ctx context.Context, groups []string) error {
	denied, err := p.kafka.DeniedGroups(ctx, groups)
	for _, name := range denied {
		p.notes.AddFor(p.denied(acl.Read, "groups"), name)
		p.needed.add(onGroup(name), acl.Read)
	}
	return err
}

// blockOnTransactionalIDs reports that the user may not use the return's transactional ids.
func (p *planner) blockOnTransactionalIDs() {
	p.notes.Add(p.denied(acl.Write, "transactional ids with the prefix "+tasks.TransactionalPrefix))
	p.needed.add(onTransactional, acl.Write)
}

// showGrants adds the commands for the return's user to the preview.
func (p *planner) showGrants() {
	user := p.kafka.Config()
	p.shown.Grants = append(p.needed.commands(user), p.shown.Grants...)
	for _, command := range p.helpful.commands(user) {
		p.shown.Grants = append(p.shown.Grants, command+"  # optional: faster transactions and compacted topics")
	}
	for _, command := range p.proving.commands(user) {
		p.shown.Grants = append(p.shown.Grants, command+"  # optional: lets the preview check transactions")
	}
}

// anticipateRestoreGrants is anticipateGrants for a restore of topics.
func (p *restorePlanner) anticipateRestoreGrants(ctx context.Context, past status.Restore) error {
	for _, name := range p.topics {
		if !p.access[name].Allows(int8(acl.Create)) {
			p.needed.add(onTopic(name), acl.Create)
		}
	}
	return p.requireGroups(ctx, planrecord.GroupsOf(localstate.PastOffsets(p.ret, p.query.Prefix, past.Groups)))
}
