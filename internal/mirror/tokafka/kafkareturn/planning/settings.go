package planning

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/protocol/source"
)

// lifetimeKeys decide how long a topic keeps a record.
var lifetimeKeys = []string{writeback.CleanupPolicy, writeback.RetentionMs, writeback.RetentionBytes, writeback.CompactionLag, "delete.retention.ms"}

// draft holds a topic's final settings, which are decided before the logs are read.
type draft struct {
	configs writeback.Configs
	// replicas is the replication factor, if the return creates the topic.
	replicas int16
}

// blockIfRejected turns an error code from Kafka into a blocker.
func (p *planner) blockIfRejected(err error) error {
	if source.CodeOf(err) == source.CodeNone {
		return err
	}
	p.notes.Add(blocker("rejected", "Kafka rejects the plan: %v", err))
	return nil
}

func (p *planner) draftSettings(ctx context.Context) error {
	configs, err := kafkaadmin.Describe(ctx, p.kafka, p.topics)
	if err != nil {
		return err
	}
	defaults, err := p.brokerDefaults(ctx)
	if err != nil {
		return err
	}
	if err := p.planDefaults(ctx, defaults); err != nil {
		return err
	}
	p.drafts = map[string]*draft{}
	for _, name := range p.topics {
		d, err := p.draftTopic(ctx, name, withDefaults(configs[name], defaults))
		switch {
		case err == nil:
			p.drafts[name] = d
		case source.CodeOf(err) == errcode.TopicAuthorizationFailed:
			p.notes.AddFor(p.denied(acl.Create, "topics"), name)
			p.needed.add(onTopic(name), acl.Create, acl.AlterConfigs) // its settings cannot be planned yet
		case p.blockIfRejected(err) != nil:
			return err
		}
	}
	return nil
}

// brokerDefaults returns the defaults of Kafka's topics, or nothing if Kafka does not show them.
func (p *planner) brokerDefaults(ctx context.Context) (map[string]string, error) {
	var brokers []types.BrokerID
	for _, b := range p.view.Brokers {
		brokers = append(brokers, b.ID)
	}
	values, err := inherit.Read(ctx, p.kafka, brokers)
	if source.CodeOf(err) != source.CodeNone {
		return nil, nil
	}
	return values.TopicDefaults(), err
}

// withDefaults adds the defaults that a topic's own settings hide.
func withDefaults(at source.TopicConfigs, defaults map[string]string) source.TopicConfigs {
	at.Inherited = maps.Clone(at.Inherited)
	for key := range at.Set {
		if value, known := defaults[key]; known {
			at.Inherited[key] = value
		}
	}
	return at
}

func (p *planner) draftTopic(ctx context.Context, name string, at source.TopicConfigs) (*draft, error) {
	local, _ := p.image.TopicByName(name)
	d := &draft{}
	switch {
	case p.view.Topics[name] == nil:
		defaults, err := p.defaultsFor(ctx, local)
		if err != nil {
			return nil, err
		}
		d.replicas, at = defaults.Replicas, source.TopicConfigs{Inherited: defaults.Configs}
	case planrecord.Has(p.request.Rebuild, name):
		// Kafka checks the permission first, which may be one on the cluster that it does not report.
		_, err := p.kafka.CreateTopic(ctx, p.view.Controller, source.NewTopic{Name: name, Partitions: -1, Replicas: -1}, true)
		if err != nil && source.CodeOf(err) != errcode.TopicAlreadyExists {
			return nil, err
		}
		d.replicas = p.access[name].Replicas
		if !p.wasMirrored(name, local.ID) { // a client may have created it with the default
			d.replicas = max(d.replicas, min(originalOf(local).Replicas, int16(len(p.view.Brokers))))
		}
		if int(d.replicas) > len(p.view.Brokers) {
			p.notes.AddFor(blocker("few-brokers", "Too few Kafka brokers are running to recreate"), name)
		}
	}
	if at.Code != source.CodeNone {
		return nil, source.Rejection("describe configs of "+name, at.Code, nil)
	}
	d.configs = p.finalConfigs(local, at, d.replicas)
	p.pinAgainstDefaults(&d.configs)
	if p.wasMirrored(name, local.ID) {
		return d, nil
	}
	err := p.dropForbidden(ctx, local, d)
	p.explainLacking(local, d)
	return d, err
}

// finalConfigs decides which local settings Kafka's topic is to have. Those that were the standby's own stay here.
func (p *planner) finalConfigs(local *meta.Topic, at source.TopicConfigs, replicas int16) writeback.Configs {
	name, own := local.Record.Name, local.Record.Configs
	creates, mirrored := p.view.Topics[name] == nil, p.wasMirrored(name, local.ID)
	mirror, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	policy := topicconfig.Policy{Node: p.env.Config, Mirror: mirror, Defaults: inherit.DefaultsOf(p.image, p.rec.SourceClusterID)}
	wanted := p.valuesToCarry(own, at, mirrored)
	stays := slices.Clone(mirror.ConfigExclude)
	maps.DeleteFunc(wanted, func(key, _ string) bool {
		return slices.Contains(stays, key) && !(creates && slices.Contains(lifetimeKeys, key))
	})
	for _, key := range []string{writeback.RetentionMs, writeback.RetentionBytes} {
		if p.promotions(local.ID) == 0 || !policy.IsStandbyLimit(key, local.Record) {
			continue
		}
		stays = append(stays, key)
		_, set := at.Set[key]
		switch last, known := local.Record.SourceRetention[key]; {
		case known && !set && !mirrored:
			wanted[key] = last
		case creates:
			p.notes.AddFor(warning("retention-unknown",
				"The source's last %s is unknown, so Kafka gets the standby's", key), name)
		default:
			delete(wanted, key)
		}
	}
	if creates {
		for _, key := range []string{writeback.TimestampType, writeback.MaxBytes} {
			wanted[key] = p.env.Config.TopicText(own, key)
		}
		if own[writeback.MinISR] != "" && int(p.env.Config.Topic(own).MinInsyncReplicas) <= int(replicas) {
			wanted[writeback.MinISR] = own[writeback.MinISR]
		}
	}
	if replicas > 0 && !mirrored {
		p.addOriginalSettings(local, wanted, mirror.ConfigExclude, replicas)
	}
	c := writeback.Configs{Set: at.Set, Inherited: at.Inherited, Wanted: wanted, Recreated: replicas > 0}
	if creates && p.ret.ClusterID == p.rec.SourceClusterID && p.promotions(local.ID) > 0 { // Kafka had a topic of this name
		c.Stale = slices.AppendSeq(slices.Collect(maps.Keys(own)), maps.Keys(originalOf(local).Configs))
	}
	for key, value := range own { // the mirror would not have stored these, so somebody has set them
		if topicconfig.IsRetention(key) && p.hasOwnRetention(local) { // the mirror stores both limits then
			continue
		}
		if wanted[key] == value && policy.Defaults.Complete && policy.LeavesToDefault(key, value) {
			c.Pinned = append(c.Pinned, key)
		}
	}
	for key, value := range at.Set {
		if _, kept := wanted[key]; !kept && config.IsTopicValue(key, value) && !slices.Contains(stays, key) {
			c.Removed = append(c.Removed, key)
		}
	}
	return c
}

// valuesToCarry returns a topic's own settings, and those of its defaults that Kafka's must not replace:
// the ones that decide what it keeps, that were changed at run time, or that come from another Kafka.
func (p *planner) valuesToCarry(own map[string]string, at source.TopicConfigs, mirrored bool) map[string]string {
	values, here := map[string]string{}, p.clusterConfig()
	if !p.early && localstate.FeatureLevel(p.env) >= meta.LevelFaithful {
		values = here.DynamicTopicDefaults()
		maps.DeleteFunc(values, func(key, _ string) bool { return !isCarriedDefault(key) })
	}
	if !mirrored {
		values = here.WithInherited(values)
	}
	for _, key := range lifetimeKeys {
		if _, set := at.Set[key]; set || !mirrored {
			values[key] = here.TopicText(nil, key)
		}
	}
	maps.DeleteFunc(values, func(key, value string) bool {
		fallback, known := at.Inherited[key]
		return known && writeback.SameValue(fallback, value)
	})
	maps.Copy(values, own)
	return values
}

// planSettings decides a topic's settings during the copy, and has Kafka validate all of them.
func (p *planner) planSettings(ctx context.Context, t *meta.ReturnTopic, local *meta.Topic, d *draft, f writeback.Forecast) (err error) {
	here := p.env.Config.Topic(local.Record.Configs)
	needs := writeback.Needs{BatchBytes: max(f.LargestBatch, int64(min(here.MaxMessageBytes, here.SegmentBytes))), Replicas: d.replicas, Keyless: f.Keyless > 0,
		Trims: t.Pads()}
	needs.Gaps = slices.ContainsFunc(p.surveys[t.Name], func(s writeback.Survey) bool { return s.Backlog.Gaps > 0 })
	t.Replicas, t.LargestBatch = d.replicas, f.LargestBatch
	if !planrecord.Recreates(t.Mode) {
		needs.Replicas = p.checkISR(t.Name, d.configs.Number(writeback.MinISR))
	}
	var unknown []string
	t.Settings, unknown = writeback.Settings(d.configs, needs)
	p.notes.AddFor(warning("unknown-settings",
		"Kafka does not know these topic settings, so they are left out"), unknown...)
	if !localstate.StoresSafeguards(p.image) {
		p.dropEmptyValues(t)
	}
	if len(t.Settings) > 0 && p.require(t.Name, acl.AlterConfigs) {
		leastMs := leastRetention(t, d.configs)
		p.keepIrreversible(ctx, t, leastMs)
		p.dropForbiddenSegmentSettings(ctx, t)
		err = p.validateSettings(ctx, t, leastMs, d.configs.Inherited)
	}
	t.Defaulted = p.defaulted(t, local)
	if localstate.FeatureLevel(p.env) >= meta.LevelLongRunning {
		t.UnderRetention = writeback.CanPostpone(t, d.configs, p.surveys[t.Name], p.env.Node.Now())
	}
	if t.Recreates() || len(writeback.Applied(*t)) > 0 {
		p.notes.AddFor(pauseOperator("return has ended"), t.Name)
	}
	if t.UnderRetention {
		p.notes.AddFor(notePostponed, t.Name)
	}
	if err != nil || !t.Recreates() {
		return err
	}
	return p.planPlacement(ctx, t, t.Name)
}

// checkISR blocks if Kafka would reject acks=all, and returns the topic's smallest replication factor.
func (p *planner) checkISR(topic string, minISR int64) (replicas int16) {
	replicas = p.access[topic].Replicas
	for _, c := range p.access[topic].InSync {
		if replicas = min(replicas, int16(c.Replicas)); int64(c.InSync) < min(minISR, int64(c.Replicas)) {
			p.notes.AddFor(blocker("min-isr", "Kafka has fewer in-sync replicas than min.insync.replicas and would "+
				"reject the records; start its brokers or wait for them"), fmt.Sprintf("%s-%d", topic, c.Partition))
		}
	}
	return replicas
}

// dropEmptyValues makes a plan storable below feature level 6. Of Kafka's topic configs, only
// the cleanup policy means something else when it is empty than when it is not set.
func (p *planner) dropEmptyValues(t *meta.ReturnTopic) {
	for i, s := range t.Settings {
		t.Settings[i] = meta.ReturnSetting{Key: s.Key, Before: s.Before, During: s.During, After: s.After}
		if s.Key == writeback.CleanupPolicy && t.Settings[i] != s {
			p.notes.AddFor(blocker("upgrade", "Run `tidemark cluster upgrade`; "+
				"an empty cleanup.policy needs feature level 6 to be carried over"), t.Name)
		}
	}
}
