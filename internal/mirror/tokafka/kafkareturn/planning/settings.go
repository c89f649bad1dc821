package planning

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"tidemark/internal/config"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// lifetimeKeys decide how long a topic keeps a record.
var lifetimeKeys = []string{writeback.CleanupPolicy, writeback.RetentionMs, writeback.RetentionBytes, writeback.CompactionLag, "delete.retention.ms"}

// targets works out the settings that returned topics are to have at Kafka. That takes this node's configuration.
type targets struct {
	*reader
	request status.ReturnRequest
	// present has the settings of Kafka's topics, and defaults those of its brokers if it shows them.
	present  map[string]source.TopicConfigs
	defaults map[string]string
}

func (tg *targets) read(ctx context.Context, topics []string) (err error) {
	tg.present, err = kafkaadmin.Describe(ctx, tg.kafka, topics)
	if err != nil {
		return err
	}
	if fence := tg.rec.SourceFence; fence != nil && tg.facts.IsSource() {
		sizefence.Hide(tg.present, fence.Limited)
	}
	var brokers []types.BrokerID
	for _, b := range tg.view.Brokers {
		brokers = append(brokers, b.ID)
	}
	values, err := inherit.Read(ctx, tg.kafka, brokers)
	tg.defaults = values.TopicDefaults()
	_, err = rejectionOf(err)
	return err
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

// find returns a topic's target without the surveys.
func (tg *targets) find(ctx context.Context, t *returnplan.Topic, rebuild bool) (target returnplan.Target, err error) {
	local, _ := tg.image.Topic(t.ID)
	at := withDefaults(tg.present[t.Name], tg.defaults)
	switch plan := tg.facts.Copying(t.Name); {
	case plan != nil && at.Code == source.CodeNone:
		target.Configs, target.UnknownLimits = tg.finalConfigs(t, local, beforeReturn(at, plan), plan.Replicas)
		return target, nil
	case tg.view.Topics[t.Name] == nil:
		var defaults source.TopicDefaults
		defaults, err = tg.defaultsFor(ctx, local)
		target.Replicas, at = defaults.Replicas, source.TopicConfigs{Inherited: defaults.Configs}
	case rebuild:
		// Kafka checks the permission first, which may be one on the cluster that it does not report.
		_, err = tg.kafka.ValidateTopic(ctx, tg.view.Controller, source.NewTopic{Name: t.Name, Partitions: 1, Replicas: -1})
		if source.CodeOf(err) == errcode.TopicAlreadyExists {
			err = nil
		}
		target.Replicas = tg.facts.Kafka.Access[t.Name].Replicas
		if !t.WasMirrored { // a client may have created it with the default
			target.Replicas = max(target.Replicas, min(t.Original.Replicas, int16(len(tg.view.Brokers))))
		}
	}
	err = cmp.Or(err, source.Rejection("describe configs of "+t.Name, at.Code, nil))
	if err != nil {
		rejection, err := rejectionOf(err)
		return returnplan.Target{Failure: rejection}, err
	}
	target.Configs, target.UnknownLimits = tg.finalConfigs(t, local, at, target.Replicas)
	return target, nil
}

func originalOf(local *meta.Topic) meta.OriginalTopic {
	return *cmp.Or(local.Record.Original, &meta.OriginalTopic{})
}

// defaultsFor returns the configs and replication factor that a new topic would get.
func (tg *targets) defaultsFor(ctx context.Context, local *meta.Topic) (source.TopicDefaults, error) {
	chosen, original := tg.request.ReplicationFactor, originalOf(local).Replicas
	fresh := source.NewTopic{Name: local.Record.Name, Partitions: local.Record.Partitions, Replicas: cmp.Or(chosen, -1)}
	d, err := tg.validateCreation(ctx, fresh)
	if err == nil && len(d.Configs) == 0 {
		err = fmt.Errorf("no default configs came from Kafka for topic %s; create it there first", fresh.Name)
	}
	if err != nil || chosen > 0 {
		return d, err
	}
	rec, _ := tg.image.Partition(local.ID, 0)
	fresh.Replicas = min(cmp.Or(original, max(d.Replicas, int16(len(rec.Target())))), int16(len(tg.view.Brokers)))
	if fresh.Replicas == d.Replicas {
		return d, nil
	}
	wanted, err := tg.validateCreation(ctx, fresh) // a provider may reject the number, or replace it
	if kafkaadmin.IsForbidden(err) {
		return d, nil
	}
	return wanted, err
}

// addOriginalSettings gives a created topic the source's settings that the standby did not copy.
func addOriginalSettings(local *meta.Topic, wanted map[string]string, excluded []string, replicas int16) {
	for key, value := range originalOf(local).Configs {
		if _, setHere := local.Record.Configs[key]; !setHere || slices.Contains(excluded, key) {
			wanted[key] = value
		}
	}
	if minISR, _ := strconv.Atoi(wanted[writeback.MinISR]); minISR > int(replicas) {
		wanted[writeback.MinISR] = strconv.Itoa(int(replicas))
	}
}

// finalConfigs decides which local settings Kafka's topic is to have. Those that were the standby's own stay here.
// It also returns the retention settings whose values at the source are unknown.
func (tg *targets) finalConfigs(
	t *returnplan.Topic, local *meta.Topic, at source.TopicConfigs, replicas int16,
) (c writeback.Configs, unknown []string) {
	own := local.Record.Configs
	creates, mirrored := tg.view.Topics[t.Name] == nil, t.WasMirrored
	if plan := tg.facts.Copying(t.Name); plan != nil {
		creates = plan.Mode == meta.ModeCreate
	}
	policy := topicconfig.Policy{Node: tg.env.Config, Mirror: tg.settings}
	policy.Defaults = inherit.DefaultsOf(tg.image, tg.rec.SourceClusterID)
	wanted := tg.valuesToCarry(own, at, mirrored)
	stays := slices.Clone(tg.settings.ConfigExclude)
	maps.DeleteFunc(wanted, func(key, _ string) bool {
		return slices.Contains(stays, key) && !(creates && slices.Contains(lifetimeKeys, key))
	})
	isCopy := t.Promotions > 0 || tg.facts.Early || host.IsMirrored(tg.image, tg.rec.Name, t.Name)
	for _, key := range []string{writeback.RetentionMs, writeback.RetentionBytes} {
		if !isCopy || !policy.IsStandbyLimit(key, local.Record) {
			continue
		}
		stays = append(stays, key)
		_, set := at.Set[key]
		switch last, known := local.Record.SourceRetention[key]; {
		case known && !set && !mirrored:
			wanted[key] = last
		case creates:
			unknown = append(unknown, key)
		default:
			delete(wanted, key)
		}
	}
	if creates {
		for _, key := range []string{writeback.TimestampType, writeback.MaxBytes} {
			wanted[key] = tg.env.Config.TopicText(own, key)
		}
		if own[writeback.MinISR] != "" && int(tg.env.Config.Topic(own).MinInsyncReplicas) <= int(replicas) {
			wanted[writeback.MinISR] = own[writeback.MinISR]
		}
	}
	if replicas > 0 && !mirrored {
		addOriginalSettings(local, wanted, tg.settings.ConfigExclude, replicas)
	}
	c = writeback.Configs{Set: at.Set, Inherited: at.Inherited, Wanted: wanted, Recreated: replicas > 0}
	if creates && tg.facts.IsSource() && t.Promotions > 0 { // Kafka had a topic of this name
		c.Stale = slices.AppendSeq(slices.Collect(maps.Keys(own)), maps.Keys(originalOf(local).Configs))
	}
	if c.Recreated && tg.facts.IsSource() && planrecord.Has(tg.facts.Mirror.Limited, t.Name) { // it is deleted with its fence
		c.Stale = append(c.Stale, sizefence.Keys()...)
	}
	for key, value := range own { // the mirror would not have stored these, so somebody has set them
		if topicconfig.IsRetention(key) && t.HadOwnRetention { // the mirror stores both limits then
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
	slices.Sort(c.Pinned)
	slices.Sort(c.Removed)
	slices.Sort(c.Stale)
	return c, unknown
}

// valuesToCarry returns a topic's own settings, and those of its defaults that Kafka's must not replace:
// the ones that decide what it keeps, that were changed at run time, or that come from another Kafka.
func (tg *targets) valuesToCarry(own map[string]string, at source.TopicConfigs, mirrored bool) map[string]string {
	values, here := map[string]string{}, tg.clusterConfig()
	if !tg.facts.Early {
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
