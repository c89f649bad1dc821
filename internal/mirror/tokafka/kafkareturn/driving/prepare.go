package driving

import (
	"context"
	"slices"
	"time"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/protocol/source"
)

// applyPause covers the moment between a broker reporting a config and its logs obeying it.
const applyPause = 500 * time.Millisecond

// prepare gives Kafka its topics, the carried ACLs and the share groups' settings, and ends the phase.
func (d *operation) prepare(ctx context.Context, prepareTopics func(context.Context) (change, error)) error {
	if err := d.completeACLs(ctx); err != nil {
		return err
	}
	prepared, err := prepareTopics(ctx)
	if err == nil && d.ret.LiftFence {
		err = aclfence.Remove(ctx, d.kafka, d.sourceFence())
	}
	if err == nil {
		err = kafkaaccess.ChangeACLs(ctx, d.kafka, d.ret.ACLs, nil)
	}
	if err == nil {
		err = kafkaaccess.SetGroupSettings(ctx, d.kafka, d.ret.GroupSettings, false)
	}
	if err != nil {
		return err
	}
	host.Sleep(ctx, applyPause)
	return d.update(ctx, func(r *meta.Return) {
		writeback.Advance(r, writeback.PhaseDone)
		r.Prepared = true
		prepared(r)
	})
}

// configure sets configs and waits until every live broker reports them.
func (d *operation) configure(ctx context.Context, view kafkastate.View, values source.ConfigValues) error {
	return kafkaadmin.Configure(ctx, d.kafka, view.Brokers, values)
}

// sourceFence is the part of a switchover's ACL fence that covers the returned topics, or nil.
func (d *operation) sourceFence() *meta.SourceFence {
	if d.rec.SourceClusterID != d.ret.ClusterID {
		return nil
	}
	return aclfence.Select(d.rec.SourceFence, d.unfences)
}

// unfences reports whether the operation lifts a switchover's ACL fence from a topic.
func (d *operation) unfences(topic string) bool {
	return d.ret.Topic(topic) != nil || d.ret.Deletions.HasTopic(topic)
}

// completeACLs adds the rest of the carried ACLs if an interrupted attempt has added some. Those
// can deny the return's user until its own grant follows.
func (d *operation) completeACLs(ctx context.Context) error {
	if len(d.ret.ACLs) == 0 {
		return nil
	}
	present, err := kafkaaccess.ACLs(ctx, d.kafka)
	if err != nil || !slices.ContainsFunc(d.ret.ACLs, func(b acl.Binding) bool { return present[b] }) {
		return err
	}
	return kafkaaccess.ChangeACLs(ctx, d.kafka, d.ret.ACLs, nil)
}
