package kafkareturn

import (
	"context"
	"fmt"

	"tidemark/internal/broker/mirror/aclfence"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

// restore readies Kafka for clients.
func (d *driver) restore(ctx context.Context) error {
	if err := d.restoreSettings(ctx); err != nil {
		return err
	}
	if err := aclfence.Remove(ctx, d.kafka, d.sourceFence()); err != nil {
		return err
	}
	moved := d.moveAddresses(ctx)
	return d.updateMirror(ctx, func(rec *meta.MirrorRecord) {
		rec.Return.Phase, rec.Return.OpenedAt = meta.ReturnMirroring, d.env.Node.Now()
		noteMove(rec.Return, moved)
		rec.SourceFence = aclfence.Select(rec.SourceFence, func(topic string) bool { return rec.SourceClusterID == d.ret.ClusterID && d.ret.Topic(topic) == nil })
		rec.SourceClusterID, rec.Bootstrap = d.ret.ClusterID, d.ret.Bootstrap
		if len(d.ret.MirrorConfig) > 0 {
			rec.ClientConfig = d.ret.MirrorConfig
		}
	})
}

// restoreSettings removes the temporary settings. On an abort, topics that Kafka had before get
// their old values back.
func (d *driver) restoreSettings(ctx context.Context) error {
	view, err := viewKafka(ctx, d.kafka, topicsOf(d.parts))
	if err != nil {
		return err
	}
	policies, values := source.ConfigValues{}, source.ConfigValues{source.AllBrokers: writeback.Values(d.ret.Settings, writeback.Before)}
	for _, t := range d.ret.Topics {
		at, stage := view.topics[t.Name], writeback.Before
		if at == nil && t.Mode == meta.ModeRebuild && !d.ret.Prepared {
			if err := d.createTopic(ctx, view, t, writeback.After); err != nil {
				return err
			}
		}
		if at == nil || d.ret.Prepared && at.ID != t.KafkaID {
			continue
		}
		if d.ret.Committed() || recreates(t.Mode) && (d.ret.Prepared || at.ID != t.KafkaID) {
			stage = writeback.After
		}
		values[t.Name] = writeback.Values(t.Settings, stage)
		if _, planned := values[t.Name][writeback.CleanupPolicy]; !planned && stage == writeback.After && recreates(t.Mode) && d.hasEmptyPolicy(t) {
			values[t.Name][writeback.CleanupPolicy] = new("")
		}
		if policy, ok := values[t.Name][writeback.CleanupPolicy]; ok {
			policies[t.Name] = map[string]*string{writeback.CleanupPolicy: policy}
		}
	}
	// Retention must not come back while a compacted topic still has the policy delete.
	if err := d.configure(ctx, view, policies); err != nil {
		return err
	}
	return d.configure(ctx, view, values)
}

// hasEmptyPolicy reports whether a local topic has an empty cleanup.policy, which plans made
// before feature level 6 left out.
func (d *driver) hasEmptyPolicy(t meta.ReturnTopic) bool {
	local, ok := d.env.Node.Image().Topic(t.ID)
	return ok && d.env.Config.TopicText(local.Record.Configs, writeback.CleanupPolicy) == ""
}

// abort reopens this cluster first, which needs no Kafka. With restored metadata it writes no records.
func (d *driver) abort(ctx context.Context, restored bool) (err error) {
	if _, err := d.run(ctx, taskUnfence, d.fencedParts()); err != nil {
		return err
	}
	if d.ret.Force {
		return d.update(ctx, func(r *meta.Return) { r.Phase = meta.ReturnAborted })
	}
	if d.kafka, err = d.env.DialWriter(d.ret.Bootstrap, d.ret.ClientConfig, d.ret.ClusterID); err != nil {
		return err
	}
	defer d.kafka.Close()
	var closed report
	var unclosed error
	if d.ret.Prepared && !restored {
		if closed, unclosed = d.run(ctx, taskClose, d.parts); unclosed != nil && !isPermanent(unclosed) {
			return unclosed
		}
	}
	if err := d.restoreSettings(ctx); err != nil {
		return err
	}
	if f := d.sourceFence(); f != nil && d.ret.LiftFence && !restored {
		reader, err := d.env.DialWriter(d.rec.Bootstrap, d.rec.ClientConfig, d.ret.ClusterID)
		if err != nil {
			return err
		}
		defer reader.Close()
		if err := aclfence.Apply(ctx, d.kafka, reader, f); err != nil {
			return err
		}
	}
	return d.update(ctx, func(r *meta.Return) {
		r.Phase = meta.ReturnAborted
		if recordResults(r, closed); unclosed != nil {
			r.Notes = append(r.Notes, fmt.Sprintf("Padding or an open transaction may remain at Kafka: %v.", unclosed))
		}
	})
}

// leftovers lists what a forced abort may have left changed at Kafka.
func leftovers(ret *meta.Return) []string {
	lines := []string{"Kafka was not contacted. If it comes back, check it with kafka-transactions.sh find-hanging, and restore the following."}
	add := func(where string, settings []meta.ReturnSetting, created bool) {
		for _, s := range settings {
			stage := writeback.Before
			if created {
				stage = writeback.After
			}
			if want := writeback.Text(s, stage); want != writeback.Text(s, writeback.During) {
				lines = append(lines, fmt.Sprintf("%s: %s to %s", where, s.Key, want))
			}
		}
	}
	add("all brokers", ret.Settings, false)
	for _, t := range ret.Topics {
		add("topic "+t.Name, t.Settings, recreates(t.Mode))
	}
	if ret.LiftFence {
		lines = append(lines, "the ACL fence: DENY Write for User:* on the returned topics")
	}
	return lines
}
