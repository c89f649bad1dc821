package running

import (
	"context"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/role/sourcefence"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

// ApplyPause covers the moment between a broker reporting a config and its logs obeying it.
const ApplyPause = sizefence.ApplyPause

// PrepareKafka gives Kafka its topics, the first of the carried ACLs and the share groups' settings, and ends the phase.
func (d *Operation) PrepareKafka(ctx context.Context, prepareTopics func(context.Context) (Change, error)) error {
	if err := d.completeACLs(ctx); err != nil {
		return err
	}
	prepared, err := prepareTopics(ctx)
	if err == nil {
		err = d.removeSizeLimit(ctx)
	}
	if err == nil && d.Ret.LiftFence {
		err = aclfence.Remove(ctx, d.Kafka, d.SourceFence())
	}
	if err == nil {
		err = d.addEarlyACLs(ctx)
	}
	if err == nil {
		err = kafkaaccess.SetGroupSettings(ctx, d.Kafka, d.Ret.GroupSettings, false)
	}
	if err != nil {
		return err
	}
	host.Sleep(ctx, ApplyPause)
	return d.Update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.Prepared = true
		prepared(r)
	})
}

// Configure sets configs and waits until every live broker reports them.
func (d *Operation) Configure(ctx context.Context, view kafkastate.View, values source.ConfigValues) error {
	return kafkaadmin.Configure(ctx, d.Kafka, view.Brokers, values)
}

// removeSizeLimit opens the returned topics for the copy. A guest does not need that, but it leads the partitions by now,
// and the cutover would otherwise have to wait for the change. The plan's own values have been set already.
func (d *Operation) removeSizeLimit(ctx context.Context) error {
	planned := source.ConfigValues{}
	for _, t := range d.Ret.Topics {
		planned[t.Name] = writeback.Values(t.Settings, writeback.During)
	}
	fence := sourcefence.Select(d.SourceFence(), func(topic string) bool { return planned[topic] != nil })
	if fence == nil {
		return nil
	}
	return sizefence.Remove(ctx, d.Kafka, fence.Limited, planned)
}

// SourceFence is the part of a switchover's fence that covers the returned topics, or nil.
func (d *Operation) SourceFence() *meta.SourceFence {
	if d.Mirror.SourceClusterID != d.Ret.ClusterID {
		return nil
	}
	return sourcefence.Select(d.Mirror.SourceFence, d.Unfences)
}

// Unfences reports whether the operation lifts a switchover's fence from a topic.
func (d *Operation) Unfences(topic string) bool {
	return d.Ret.Topic(topic) != nil || d.Ret.Deletions.HasTopic(topic)
}

// completeACLs adds the rest of the carried ACLs if an interrupted attempt has added some. Those
// can deny the return's user until its own grant follows.
func (d *Operation) completeACLs(ctx context.Context) error {
	if len(d.Ret.ACLs) == 0 {
		return nil
	}
	present, err := kafkaaccess.ACLs(ctx, d.Kafka)
	if err != nil || !slices.ContainsFunc(d.Ret.ACLs, func(b acl.Binding) bool { return present[b] }) {
		return err
	}
	return d.addEarlyACLs(ctx)
}

// addEarlyACLs adds the carried ACLs that do not wait for the cutover.
func (d *Operation) addEarlyACLs(ctx context.Context) error {
	late, err := kafkaaccess.LateGrants(ctx, d.Kafka, d.Ret.ACLs)
	if err != nil {
		return err
	}
	early := slices.DeleteFunc(slices.Clone(d.Ret.ACLs), func(b acl.Binding) bool {
		_, isLate := slices.BinarySearchFunc(late, b, acl.Compare)
		return isLate
	})
	return kafkaaccess.ChangeACLs(ctx, d.Kafka, early, nil)
}
