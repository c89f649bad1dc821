package kafkareturn

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

func (p *planner) planTopics(ctx context.Context) error {
	found, err := p.survey(ctx, taskSurvey)
	if err != nil {
		return err
	}
	configs, err := p.kafka.TopicConfigs(ctx, p.topics)
	if err != nil {
		return err
	}
	surveys := map[string][]writeback.Survey{}
	for _, r := range found.Results {
		surveys[r.Topic] = append(surveys[r.Topic], *r.Survey)
	}
	for _, name := range p.topics {
		local, _ := p.image.TopicByName(name)
		t := meta.ReturnTopic{Name: name, ID: local.ID, Promotions: p.promotions(local.ID), Mode: p.chooseMode(local, surveys[name])}
		shown := status.ReturnTopicPlan{Topic: name, Mode: t.Mode, Partitions: len(surveys[name]), Compacted: p.env.Config.Topic(local.Record.Configs).Compact}
		var backlog writeback.Backlog
		for _, s := range surveys[name] {
			backlog.Add(s.Backlog)
			shown.TailRecords += s.TailRecords
		}
		p.backlog.Add(backlog)
		p.place(&t, surveys[name])
		err := p.planSettings(ctx, &t, local, configs[name], backlog.LargestBatch)
		if source.CodeOf(err) != source.CodeNone {
			p.blockers.add(fmt.Sprintf("Kafka rejects the plan: %v", err))
		} else if err != nil {
			return err
		}
		shown.Records, shown.Bytes, shown.Gaps, shown.Settings = backlog.Records, backlog.Bytes, backlog.Gaps, t.Settings
		p.explain(t, shown)
		p.ret.Topics, p.shown.Topics = append(p.ret.Topics, t), append(p.shown.Topics, shown)
	}
	for _, broker := range slices.Sorted(maps.Keys(found.VaultRoom)) {
		if need, room := p.vaultNeed[broker], found.VaultRoom[broker]; need > max(room, 0) {
			p.blockers.add(fmt.Sprintf("The vault of broker %d needs %d bytes and has room for %d. Run `vault purge`, or raise vault.max.bytes.", broker, need, room))
		}
	}
	return nil
}

func (p *planner) chooseMode(local *meta.Topic, surveys []writeback.Survey) string {
	name, chosen := local.Record.Name, ""
	if slices.Contains(p.request.Rebuild, name) {
		chosen = meta.ModeRebuild
	} else if slices.Contains(p.request.Append, name) {
		chosen = meta.ModeAppend
	}
	settings := p.env.Config.Topic(local.Record.Configs)
	expire := settings.Compact
	if rec, _ := p.image.Partition(local.ID, 0); len(rec.Promotions) > 0 {
		expire = expire && p.env.Node.Now()-rec.Promotions[len(rec.Promotions)-1].At >= settings.DeleteRetentionMs
	}
	mode, err := writeback.Mode(p.view.topics[name] != nil, chosen, surveys, expire)
	if err != nil && slices.Contains(p.request.Append, allTopics) {
		return meta.ModeAppend
	} else if err != nil {
		p.blockers.about(fmt.Sprintf("Choose --append or --rebuild for each topic that %v", err), name)
	}
	return mode
}

// place plans a topic's partitions, and checks what that requires.
func (p *planner) place(t *meta.ReturnTopic, surveys []writeback.Survey) {
	if at := p.view.topics[t.Name]; at != nil {
		earlier := p.earlier(t.Name)
		t.KafkaID = at.ID
		t.Recopy = p.ret.ClusterID != p.rec.SourceClusterID || !host.IsSourceOfAll(p.image, t.ID, at.ID) || earlier != nil && earlier.Recopy
		switch more := len(at.Partitions) - len(surveys); {
		case more > 0 && t.Mode == meta.ModeRebuild:
			p.blockers.about("Kafka has partitions that are missing here; add them here before you rebuild", t.Name)
		case more > 0:
			p.notes.about(noteExtraPartitions, t.Name)
		case more < 0 && t.Mode != meta.ModeRebuild:
			p.notes.about("Partitions are added at Kafka", t.Name)
			p.require(t.Name, acl.Alter)
		}
	}
	for _, s := range surveys {
		plan, recopy := writeback.Place(t.Mode, s)
		t.Partitions, t.Recopy = append(t.Partitions, plan), t.Recopy || recopy
		if s.Undecided {
			p.blockers.about("Kafka has open transactions or writes in flight; stop its producers and wait for transaction.timeout.ms", t.Name)
		}
		if plan.Trim > plan.Begin || t.Mode == meta.ModeRebuild {
			p.require(t.Name, acl.Delete)
			if s.KafkaStart < min(s.Start, s.Tail) {
				p.notes.about(noteOlderRecords, t.Name)
			}
		}
	}
	for n, s := range surveys {
		rec, _ := p.image.Partition(t.ID, int32(n))
		if p.vaultNeed[rec.Leader] += s.TailBytes; t.Recopy {
			p.vaultNeed[rec.Leader] += s.LogBytes
			continue
		}
		for _, replica := range rec.Replicas {
			p.vaultNeed[replica] += s.Backlog.Bytes
		}
	}
}

// planSettings decides a topic's settings and has Kafka validate them.
func (p *planner) planSettings(ctx context.Context, t *meta.ReturnTopic, local *meta.Topic, at source.TopicConfigs, largestBatch int64) (err error) {
	if recreates(t.Mode) && !p.cluster.Allows(int8(acl.Create)) && !p.require(t.Name, acl.Create) {
		return nil
	}
	fresh := source.NewTopic{Name: t.Name, Partitions: local.Record.Partitions, Replicas: -1}
	if t.Mode == meta.ModeCreate {
		if fresh, err = p.defaultsFor(ctx, fresh, local); err != nil {
			return err
		}
		t.Replicas, at = fresh.Replicas, source.TopicConfigs{Inherited: fresh.Configs}
	} else if t.Mode == meta.ModeRebuild {
		if t.Replicas = p.access[t.Name].Replicas; int(t.Replicas) > len(p.view.Brokers) {
			p.blockers.about("Too few Kafka brokers are running to recreate", t.Name)
		}
	}
	if at.Code != source.CodeNone {
		return source.Rejection("describe configs of "+t.Name, at.Code, nil)
	}
	var unknown []string
	t.Settings, unknown = writeback.Settings(writeback.Configs{Set: at.Set, Inherited: at.Inherited, Wanted: p.wanted(t, local, at), Recreated: recreates(t.Mode),
		BatchBytes: max(largestBatch, int64(p.env.Config.Topic(local.Record.Configs).MaxMessageBytes)),
		Trims:      slices.ContainsFunc(t.Partitions, func(p meta.ReturnPartition) bool { return p.Trim > p.Begin })})
	p.notes.about("Kafka does not know these topic settings, so they are left out", unknown...)
	if len(t.Settings) == 0 || !p.require(t.Name, acl.AlterConfigs) {
		return nil
	}
	for _, stage := range []writeback.Stage{writeback.During, writeback.After} {
		if fresh.Configs = writeback.Values(t.Settings, stage); t.Mode == meta.ModeCreate {
			_, err = p.kafka.CreateTopic(ctx, p.view.Controller, fresh, true)
		} else {
			err = p.kafka.AlterConfigs(ctx, source.ConfigValues{t.Name: fresh.Configs}, true)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// defaultsFor returns the configs and replication factor that a new topic would get.
func (p *planner) defaultsFor(ctx context.Context, fresh source.NewTopic, local *meta.Topic) (source.NewTopic, error) {
	if p.request.ReplicationFactor > 0 {
		fresh.Replicas = p.request.ReplicationFactor
	}
	fresh, err := p.kafka.CreateTopic(ctx, p.view.Controller, fresh, true)
	if err == nil && len(fresh.Configs) == 0 {
		err = fmt.Errorf("no default configs came from Kafka for topic %s; create it there first", fresh.Name)
	}
	if rec, _ := p.image.Partition(local.ID, 0); p.request.ReplicationFactor == 0 {
		fresh.Replicas = max(fresh.Replicas, int16(min(len(rec.Target()), len(p.view.Brokers))))
	}
	return fresh, err
}

// wanted returns the local settings that Kafka's topic is to have. Those that were the standby's own stay here.
func (p *planner) wanted(t *meta.ReturnTopic, local *meta.Topic, at source.TopicConfigs) map[string]string {
	const minISR = "min.insync.replicas"
	own, wanted := local.Record.Configs, map[string]string{}
	for key, value := range at.Set {
		if config.IsTopicValue(key, value) {
			wanted[key] = ""
		}
	}
	maps.Copy(wanted, own)
	mirror, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	for _, key := range mirror.ConfigExclude {
		delete(wanted, key)
	}
	if mirror.RetentionMs != config.SourceRetention {
		delete(wanted, "retention.ms")
	}
	if mirror.RetentionBytes != config.SourceRetention {
		delete(wanted, "retention.bytes")
	}
	if t.Mode == meta.ModeCreate { // Kafka's defaults must not delete or reject what the topic holds here
		for _, key := range []string{writeback.CleanupPolicy, writeback.TimestampType, writeback.MaxBytes, "retention.ms", "retention.bytes"} {
			wanted[key] = p.env.Config.TopicText(own, key)
		}
		if own[minISR] != "" && int(p.env.Config.Topic(own).MinInsyncReplicas) <= int(t.Replicas) {
			wanted[minISR] = own[minISR]
		}
	}
	return wanted
}
