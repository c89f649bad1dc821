package kafkareturn

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/broker/mirror/mirrorconfig"
	"tidemark/internal/broker/mirror/status"
	"tidemark/internal/broker/mirror/topicconfig"
	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

// planRestoredSettings decides a restored topic's settings and replicas, and has the source validate them.
func (p *restorePlanner) planRestoredSettings(ctx context.Context, t *meta.ReturnTopic, past status.RestoredTopic) error {
	fresh := source.NewTopic{Name: t.Name, Partitions: int32(len(t.Partitions)), Replicas: -1}
	defaults, err := p.kafka.CreateTopic(ctx, p.view.Controller, fresh, true)
	exists, at := p.view.topics[t.Name] != nil, source.TopicConfigs{Inherited: defaults.Configs}
	switch code := source.CodeOf(err); {
	case code == errcode.TopicAuthorizationFailed:
		p.blockers.about(p.lacks(acl.Create, "topics"), t.Name)
		return nil
	case err != nil && !(exists && code == errcode.TopicAlreadyExists):
		return err
	}
	configs, err := p.kafka.TopicConfigs(ctx, []string{past.Of})
	if err != nil {
		return err
	}
	original := configs[past.Of] // it may be deleted or denied
	if exists {
		at = original
	}
	if len(at.Inherited) == 0 {
		return cmp.Or(source.Rejection("describe configs of "+t.Name, at.Code, nil), fmt.Errorf("no default configs came from the source for topic %s", t.Name))
	}
	if !p.env.Config.Topic(past.Configs).Delete { // retention limits have no effect
		past.Overrides = maps.Clone(past.Overrides)
		maps.DeleteFunc(past.Overrides, func(key, _ string) bool { return topicconfig.IsRetention(key) })
	}
	t.Replicas = p.restoredReplicas(past, defaults.Replicas)
	final, here := p.restoredConfigs(past, at, original), p.env.Config.Topic(past.Configs)
	var unknown []string
	t.Settings, unknown = writeback.Settings(final, writeback.Needs{BatchBytes: int64(min(here.MaxMessageBytes, here.SegmentBytes)), Replicas: t.Replicas, Trims: true, Keyless: true})
	p.notes.about("The source does not know these topic settings, so they are left out", unknown...)
	p.explainOverrides(t.Name, past)
	if int(t.Replicas) > len(p.view.Brokers) {
		p.blockers.about(fmt.Sprintf("Too few brokers are running at the source for %d replicas of", t.Replicas), t.Name)
		return nil
	}
	for _, stage := range []writeback.Stage{writeback.During, writeback.After} {
		if fresh.Replicas, fresh.Configs = t.Replicas, writeback.Values(t.Settings, stage); exists {
			err = p.kafka.AlterConfigs(ctx, source.ConfigValues{t.Name: fresh.Configs}, true)
		} else {
			_, err = p.kafka.CreateTopic(ctx, p.view.Controller, fresh, true)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// restoredReplicas returns the original's replication factor. A recreated topic may have got
// the default by accident, so it counts only as a minimum.
func (p *restorePlanner) restoredReplicas(past status.RestoredTopic, byDefault int16) int16 {
	present := p.access[past.Of].Replicas
	local, here := p.image.TopicByName(past.Of)
	switch {
	case p.query.ReplicationFactor > 0:
		return p.query.ReplicationFactor
	case !here || present > 0 && local.ID == past.TopicID && !isOrphaned(p.image, local.ID):
		return cmp.Or(present, byDefault)
	}
	if rec, _ := p.image.Partition(local.ID, 0); rec != nil {
		present = max(present, int16(min(len(rec.Target()), len(p.view.Brokers))))
	}
	return max(present, byDefault)
}

// restoredConfigs gives a topic its settings of the chosen time. Those that the mirror does not
// copy are unknown for that time, and are taken from the original at the source.
func (p *restorePlanner) restoredConfigs(past status.RestoredTopic, at, original source.TopicConfigs) writeback.Configs {
	mirror, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	wanted := map[string]string{}
	maps.Copy(wanted, past.Configs)
	for _, key := range mirror.ConfigExclude {
		delete(wanted, key)
		if value, set := original.Set[key]; set && !strings.HasSuffix(key, ".throttled.replicas") {
			wanted[key] = value
		}
	}
	// Neither a damaging setting nor a changed broker default may decide what is kept.
	for _, key := range lifetimeKeys {
		if _, set := at.Set[key]; key == writeback.CleanupPolicy || set && key == writeback.CompactionLag {
			wanted[key] = p.env.Config.TopicText(past.Configs, key)
		}
	}
	maps.Copy(wanted, past.Overrides)
	c := writeback.Configs{Set: at.Set, Inherited: at.Inherited, Wanted: wanted, Recreated: true}
	for key, value := range at.Set {
		if _, kept := wanted[key]; !kept && config.IsTopicValue(key, value) {
			c.Removed = append(c.Removed, key)
		}
	}
	return c
}

// explainOverrides names the settings that keep the restored records, and how to undo them.
func (p *restorePlanner) explainOverrides(name string, past status.RestoredTopic) {
	mirror, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	policy := topicconfig.Policy{Node: p.env.Config, Mirror: mirror}
	var overridden, add, remove, unknown []string
	for _, key := range slices.Sorted(maps.Keys(past.Overrides)) {
		switch value, set := past.Configs[key]; {
		case topicconfig.IsRetention(key) && (policy.Overrides(key, past.Configs, nil) || !set && p.env.Config.SetsTopicDefault(key)):
			unknown = append(unknown, key)
		case writeback.SameValue(past.Overrides[key], p.env.Config.TopicText(past.Configs, key)):
			continue
		case set:
			add = append(add, key+"="+value)
		default:
			remove = append(remove, key)
		}
		overridden = append(overridden, key+"="+past.Overrides[key])
	}
	if len(overridden) == 0 || len(p.ret.Notes) > linesShown {
		return
	}
	note := fmt.Sprintf("Topic %s gets %s, so that nothing removes the restored records. It grows until you put its earlier settings back.", name, strings.Join(overridden, ", "))
	options := ""
	if len(add) > 0 {
		options += " --add-config " + strings.Join(add, ",")
	}
	if len(remove) > 0 {
		options += " --delete-config " + strings.Join(remove, ",")
	}
	if options != "" {
		note += " To do so, run `kafka-configs.sh --bootstrap-server BROKER --alter --topic " + name + options + "`."
	}
	if len(unknown) > 0 {
		note += " The standby has its own " + strings.Join(unknown, " and ") + ", so it does not know the source's earlier value."
	}
	if len(p.ret.Notes) == linesShown {
		note = "The other topics are overridden likewise. `tidemark mirror restore --dry-run -o json` without --to-source lists their earlier settings."
	}
	p.ret.Notes = append(p.ret.Notes, note)
}

// admitBatch raises the limits that a staged batch exceeds, for the copy only.
func admitBatch(settings []meta.ReturnSetting, limits config.Topic, largest int64) []meta.ReturnSetting {
	settings = slices.Clone(settings)
	raise := func(key string, limit int64) {
		if largest <= limit {
			return
		}
		i := slices.IndexFunc(settings, func(s meta.ReturnSetting) bool { return s.Key == key })
		if i < 0 {
			i, settings = len(settings), append(settings, meta.ReturnSetting{Key: key})
		}
		settings[i].During = strconv.FormatInt(largest, 10)
	}
	raise(writeback.MaxBytes, int64(limits.MaxMessageBytes))
	raise(writeback.SegmentBytes, int64(limits.SegmentBytes))
	return settings
}
