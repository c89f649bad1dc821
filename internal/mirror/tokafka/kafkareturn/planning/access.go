package planning

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/broker/coordinator/transactions"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/outcome"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

func (p *planner) lacks(operation acl.Operation, on string) string {
	return fmt.Sprintf("%s (see --admin-config) lacks %s on %s", p.kafka.Config().Principal(), operation, on)
}

// require reports whether the user has a permission on a topic, and adds a blocker if not.
func (p *planner) require(topic string, operation acl.Operation) bool {
	allowed := p.access[topic].Allows(int8(operation))
	if !allowed {
		p.notes.AddFor(p.denied(operation, "topics"), topic)
		p.needed.add(onTopic(topic), operation)
	}
	return allowed
}

// checkAccess checks the permissions that every return needs, and reports whether planning can continue.
func (p *planner) checkAccess(ctx context.Context) (readable bool, err error) {
	if p.cluster, err = p.kafka.ClusterAccess(ctx); err != nil {
		return false, err
	}
	if p.access, err = p.kafka.TopicAccess(ctx, p.topics); err != nil {
		return false, err
	}
	var fenced []string
	if f := p.rec.SourceFence; f != nil && p.rec.SourceClusterID == p.ret.ClusterID {
		fenced = planrecord.Sorted(f.Denied)
	}
	readable = true
	for _, name := range p.topics {
		read, describe := p.require(name, acl.Read), p.require(name, acl.DescribeConfigs)
		readable = readable && read && describe
		if !planrecord.Has(fenced, name) {
			p.require(name, acl.Write)
			continue
		}
		if !p.cluster.Allows(int8(acl.Alter)) {
			p.notes.Add(p.denied(acl.Alter, "the cluster, to remove the switchover's ACL fence."))
			p.needed.add(onCluster, acl.Alter)
		}
		if p.access[name].Allows(int8(acl.Write)) {
			p.notes.Add(detail("fence",
				"The switchover's ACL fence keeps other writers out during the copy, and is removed at the end."))
		} else {
			p.ret.LiftFence = true
			p.notes.Add(noteLiftFence)
		}
	}
	return readable, nil
}

// planTransactions decides how markers get into Kafka's logs.
func (p *planner) planTransactions(ctx context.Context) (err error) {
	if p.ret.Markers, err = p.kafka.MayAppendMarkers(ctx, p.topics[0]); err != nil {
		return err
	}
	slowGaps := p.backlog.Gaps > 0 && !p.ret.Markers
	if slowGaps {
		p.notes.Add(warning("slow-gaps", "%s", p.lacks(acl.ClusterAction,
			"the cluster, so compacted offsets are very slow to copy where placeholder records cannot be used.")))
		p.helpful.add(onCluster, acl.ClusterAction)
	}
	_, inUse := p.image.TopicByName(transactions.StateTopic)
	if inUse {
		p.planTwoPhase(ctx)
	}
	if !p.ret.KeepsOffsets() || !inUse && !p.backlog.Transactional && !slowGaps {
		return nil
	}
	p.transacts = true
	allowed, err := p.kafka.MayTransact(ctx, tasks.TransactionalPrefix+p.ret.ID)
	if err != nil {
		return err
	}
	if !allowed {
		p.blockOnTransactionalIDs()
	}
	obstacle, err := p.planDirect(ctx)
	if p.ret.Direct = obstacle == ""; !p.ret.Direct {
		p.notes.Add(noteCoordinated.Explains("Transactions are replayed through Kafka's coordinators. "+
			"A Kafka leader election, or an interruption longer than transaction.max.timeout.ms, "+
			"can then add a marker that halts the return and calls for a rebuild. The reason is that %s.", obstacle))
	}
	return err
}

// planDirect has the return write markers itself, if Kafka can be made to accept transactional
// records that no coordinator knows of. A coordinator may write a marker twice after an election.
// It tries each permission, because Kafka lists them only to users with Describe on the cluster.
func (p *planner) planDirect(ctx context.Context) (obstacle string, err error) {
	var missing []string
	if !p.ret.Markers {
		missing = append(missing, "ClusterAction")
	}
	verifies, pinned, err := p.verification(ctx)
	if source.CodeOf(err) == errcode.ClusterAuthorizationFailed {
		missing, verifies = append(missing, "DescribeConfigs"), true
	} else if err != nil {
		return "", err
	}
	off := source.ConfigValues{source.AllBrokers: {writeback.Verification: new("false")}}
	var rejected error
	if verifies && !p.request.KeepBrokerSettings {
		rejected = p.kafka.AlterConfigs(ctx, off, true)
	}
	if source.CodeOf(rejected) == errcode.ClusterAuthorizationFailed {
		missing = append(missing, "AlterConfigs")
	}
	switch {
	case verifies && p.request.KeepBrokerSettings:
		return "you passed --keep-broker-settings", nil
	case len(missing) > 0:
		p.helpful.add(onCluster, acl.ClusterAction, acl.DescribeConfigs, acl.AlterConfigs)
		return fmt.Sprintf("%s (see --admin-config) lacks %s on the cluster", p.kafka.Config().Principal(), strings.Join(missing, ", ")), nil
	case pinned:
		return "a broker has its own " + writeback.Verification + "=true", nil
	case source.CodeOf(rejected) != source.CodeNone:
		return fmt.Sprintf("Kafka rejects the broker setting: %v", rejected), nil
	case rejected != nil || !verifies:
		return "", rejected
	}
	now, err := p.kafka.ConfigsAt(ctx, p.view.Controller, off)
	before := now[source.AllBrokers][writeback.Verification]
	p.ret.Settings = []meta.ReturnSetting{writeback.NewSetting(writeback.Verification, before, new("false"), before)}
	p.notes.Add(noteVerification)
	return "", err
}

// verification reports whether any broker verifies transactions, and whether one would ignore a cluster-wide setting.
func (p *planner) verification(ctx context.Context) (verifies, pinned bool, err error) {
	for _, b := range p.view.Brokers {
		value, own, err := p.kafka.BrokerConfig(ctx, b.ID, writeback.Verification)
		if err != nil {
			return false, false, err
		}
		verifies, pinned = verifies || value == "true", pinned || own && value == "true"
	}
	return verifies, pinned, nil
}

// checkMirror checks that this cluster can become the standby afterwards.
func (p *planner) checkMirror(ctx context.Context) error {
	for e := range p.image.Mirrors() {
		if other := e.Record.Return; other.Active() && (other.ClusterID == p.ret.ClusterID || slices.ContainsFunc(p.topics, p.image.IsReturning)) {
			p.notes.AddFor(blocker("other-return", "Wait for the return of another mirror"), e.ID)
		}
		if other := e.Record.SourceRestore; other.Active() && (other.ClusterID == p.ret.ClusterID || e.ID == p.rec.Name) {
			p.notes.Add(blocker("other-restore", "A restore at the source is in progress. "+
				"Let it finish, or run `tidemark mirror restore %s --to-source --abort`.", e.ID))
		}
	}
	if p.rec.Want == meta.WantPaused {
		p.notes.Add(blocker("paused", "The mirror is paused. Resume it first."))
	}
	if p.rec.SourceClusterID != p.ret.ClusterID {
		p.notes.Add(note.Outcome.Of("new-source").Says("Kafka cluster %s becomes the mirror's source. "+
			"Its ACLs then replace the mirrored ones here.", p.ret.ClusterID))
		if p.rec.SourceFence != nil {
			p.notes.Add(warning("old-fence",
				"The old cluster keeps its ACL fence, and `mirror unfence` cannot remove it after this return."))
		}
		for _, tp := range p.env.UnpromotedOf(p.rec.Name, nil) {
			if !p.early {
				p.notes.AddFor(blocker("still-mirrored",
					"Fail over the topics that still mirror the old cluster"), tp.Topic)
			}
		}
	}
	reader, err := p.env.DialWriter(p.ret.Bootstrap, p.mirrorConfig(), p.ret.ClusterID)
	if err != nil {
		return err
	}
	defer reader.Close()
	access, err := reader.TopicAccess(ctx, p.topics)
	if err != nil {
		p.notes.Add(blocker("mirror-login",
			"The mirror's own user cannot connect to Kafka (see --source-config): %v", err))
	}
	var missing grants
	carried := outcome.Grants(slices.AppendSeq(slices.Clone(p.ret.ACLs), maps.Keys(p.carried.acls)), reader.Config().Principal())
	for name, a := range access {
		may := func(operation acl.Operation) bool {
			return a.Allows(int8(operation)) || len(p.ret.ACLs) > 0 && carried(name, operation)
		}
		if !may(acl.Read) || !may(acl.DescribeConfigs) {
			p.notes.AddFor(blocker("mirror-denied",
				"The mirror's own user needs Read and DescribeConfigs to mirror"), name)
			missing.add(onTopic(name), acl.Read, acl.DescribeConfigs)
		}
	}
	p.required = missing.commands(reader.Config())
	p.shown.Grants = slices.Clone(p.required)
	return nil
}
