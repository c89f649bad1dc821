package driving

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/role/aclfence"
	"tidemark/internal/mirror/tokafka/kafkareturn/kafkastate"
	"tidemark/internal/mirror/tokafka/kafkareturn/tasks"
	"tidemark/internal/protocol/source"
)

// reopenKafka gives Kafka its final settings, deletes what was deleted here, lifts its fence and moves the clients there.
func (d *driver) reopenKafka(ctx context.Context) error {
	if err := d.restoreSettings(ctx); err != nil {
		return err
	}
	carried, err := d.carryDefaults(ctx)
	if err != nil {
		return err
	}
	if err := d.applyDeletions(ctx); err != nil {
		return err
	}
	if err := aclfence.Remove(ctx, d.kafka, d.sourceFence()); err != nil {
		return err
	}
	moved := d.moveAddresses(ctx)
	return d.updateMirror(ctx, func(rec *meta.MirrorRecord) {
		writeback.Advance(rec.Return, writeback.PhaseDone)
		rec.Return.OpenedAt = d.env.Node.Now()
		noteMove(rec.Return, moved)
		if carried {
			leaveToDefaults(rec.Return)
		}
		rec.SourceFence = aclfence.Select(rec.SourceFence,
			func(topic string) bool { return rec.SourceClusterID == d.ret.ClusterID && !d.unfences(topic) })
		old := *rec
		rec.SourceClusterID, rec.Bootstrap = d.ret.ClusterID, d.ret.Bootstrap
		if len(d.ret.MirrorConfig) > 0 {
			rec.ClientConfig = d.ret.MirrorConfig
		}
		if warning := staleConnection(d.env.Config, &old, rec); warning != "" {
			rec.Return.Notes = append(rec.Return.Notes, warning)
		}
	})
}

// staleConnection says where the nodes' own settings still have a mirror's old connection, or returns "".
func staleConnection(node *config.Broker, old, changed *meta.MirrorRecord) string {
	isDeclared := slices.ContainsFunc(node.DeclaredMirrors(), func(m config.DeclaredMirror) bool { return m.Name == old.Name })
	if !isDeclared {
		return mirrorconfig.StaleFlags(old, changed)
	}
	var keys []string
	if !slices.Equal(old.Bootstrap, changed.Bootstrap) {
		keys = append(keys, fmt.Sprintf("mirrors.%s.source=%s", old.Name, strings.Join(changed.Bootstrap, ",")))
	}
	if !maps.Equal(old.ClientConfig, changed.ClientConfig) {
		keys = append(keys, fmt.Sprintf("mirrors.%s.source.config to the new client properties", old.Name))
	}
	if len(keys) == 0 {
		return ""
	}
	return "In every node's configuration, set " + strings.Join(keys, " and ") +
		". Otherwise the next change of the declaration brings the old connection back."
}

// restoreSettings removes the temporary settings. On an abort, topics that Kafka had before get
// their old values back, also if a rebuild has deleted them.
func (d *driver) restoreSettings(ctx context.Context) error {
	view, err := kafkastate.ReadView(ctx, d.kafka, tasks.TopicsOf(d.parts))
	if err != nil {
		return err
	}
	values := source.ConfigValues{source.AllBrokers: writeback.Values(d.ret.Settings, writeback.Before)}
	for _, t := range d.ret.Topics {
		at, stage := view.Topics[t.Name], writeback.Before
		if at == nil || d.ret.Prepared && at.ID != t.KafkaID {
			continue
		}
		if d.ret.Committed() || t.Mode == meta.ModeCreate {
			stage = writeback.After
		}
		values[t.Name] = writeback.Values(writeback.Applied(t), stage)
		if _, planned := values[t.Name][writeback.CleanupPolicy]; !planned && t.Recreates() && (d.ret.Prepared || at.ID != t.KafkaID) && d.hasEmptyPolicy(t) {
			values[t.Name][writeback.CleanupPolicy] = new("")
		}
	}
	return d.applyFinal(ctx, view, values)
}

// hasEmptyPolicy reports whether a local topic has an empty cleanup.policy, which plans made
// before feature level 6 left out.
func (d *driver) hasEmptyPolicy(t meta.ReturnTopic) bool {
	local, ok := d.env.Node.Image().Topic(t.ID)
	return ok && d.env.Config.TopicText(local.Record.Configs, writeback.CleanupPolicy) == ""
}
