package planning

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// plannedDefaults is findDefaults for the topics that are being planned. Each topic's settings depend on the defaults, so an
// amendment keeps those of the stored plan unless it covers all topics.
func (tg *targets) plannedDefaults(ctx context.Context) (list []returnplan.Default, err error) {
	isLeftOut := func(t meta.ReturnTopic) bool { return !planrecord.Has(tg.topics, t.Name) }
	if !slices.ContainsFunc(tg.ret.Topics, isLeftOut) {
		return tg.findDefaults(ctx, tg.topics)
	}
	for _, s := range tg.ret.Defaults {
		list = append(list, returnplan.Default{Setting: s, TopicKey: config.TopicKeyOf(s.Key)})
	}
	return list, nil
}

// findDefaults returns the broker defaults that apply here and that one of Kafka's brokers lacks, sorted.
func (tg *targets) findDefaults(ctx context.Context, topics []string) (list []returnplan.Default, err error) {
	wanted, lost := tg.changedDefaults(), tg.lostDefaults()
	var isShared bool
	if len(lost) > 0 {
		isShared, err = kafkaadmin.MayHaveOtherTopics(ctx, tg.kafka, topics)
		if err != nil {
			return nil, err
		}
	}
	for _, s := range lost {
		if isShared {
			list = append(list, returnplan.Default{Setting: s, IsShared: true})
		} else {
			wanted = append(wanted, s)
		}
	}
	slices.SortFunc(wanted, func(a, b meta.ReturnSetting) int { return strings.Compare(a.Key, b.Key) })
	for _, s := range wanted {
		at, isLacking, err := tg.checkDefault(ctx, s)
		if err != nil {
			return nil, err
		}
		if isLacking {
			list = append(list, at)
		}
	}
	return list, nil
}

// changedDefaults returns the defaults that were set here since the failover, that every running broker has, and that
// topics would carry.
func (tg *targets) changedDefaults() (changed []meta.ReturnSetting) {
	inForce := tg.env.Config.DynamicTopicDefaults()
	for _, key := range planrecord.Sorted(tg.rec.CurrentStay().Defaults) {
		value, set := commonValue(tg.image, key)
		topicKey := config.TopicKeyOf(key)
		isCarried := isCarriedDefault(topicKey) && !slices.Contains(tg.settings.ConfigExclude, topicKey)
		if set && value == inForce[topicKey] && isCarried {
			changed = append(changed, writeback.NewSetting(key, nil, nil, &value))
		}
	}
	return changed
}

// lostDefaults returns the inherited defaults of topics that another Kafka lacks.
func (tg *targets) lostDefaults() (lost []meta.ReturnSetting) {
	inherited := tg.image.Inherited()
	if tg.facts.IsSource() || inherited.ClusterID != tg.rec.SourceClusterID {
		return nil
	}
	for _, key := range slices.Sorted(maps.Keys(inherited.Configs)) {
		value, topicKey := inherited.Configs[key], config.TopicKeyOf(key)
		present, shown := tg.defaults[topicKey]
		differs := shown && !writeback.SameValue(present, value)
		if differs && tg.env.Config.Inherits(key) && !slices.Contains(tg.settings.ConfigExclude, topicKey) {
			lost = append(lost, writeback.NewSetting(key, nil, nil, &value))
		}
	}
	return lost
}

// commonValue returns the dynamic value of a broker config if all running brokers have the same.
func commonValue(image *meta.Image, key string) (value string, common bool) {
	values := map[string]bool{}
	for broker := range image.Brokers() {
		var set bool
		value, set = dynamicConfigs(image, broker.ID)[key]
		if !set {
			value, set = dynamicConfigs(image, types.NoBroker)[key]
		}
		if !set {
			return "", false
		}
		values[value] = true
	}
	return value, len(values) == 1
}

func dynamicConfigs(image *meta.Image, broker types.BrokerID) map[string]string {
	if stored, exists := image.BrokerConfig(broker); exists && stored.Record != nil {
		return stored.Record.Configs
	}
	return nil
}

// clusterConfig returns this node's configuration without the dynamic values that other running brokers do not share.
func (tg *targets) clusterConfig() *config.Broker {
	return tg.env.Config.WithoutOwn(func(key string) bool {
		_, common := commonValue(tg.image, key)
		return !common
	})
}

// isCarriedDefault is false for the settings that only say how this cluster stores a topic.
func isCarriedDefault(topicKey string) bool {
	return !topicconfig.IsStorage(topicKey) || topicconfig.IsRetention(topicKey)
}

// checkDefault finds out whether one of Kafka's brokers may lack a default, and whether Kafka would accept it.
func (tg *targets) checkDefault(
	ctx context.Context, s meta.ReturnSetting,
) (at returnplan.Default, isLacking bool, err error) {
	at = returnplan.Default{Setting: s, TopicKey: config.TopicKeyOf(s.Key)}
	values := source.ConfigValues{source.AllBrokers: {s.Key: &s.After}}
	var differing map[string][]string
	own, err := kafkaadmin.ReadOwnValues(ctx, tg.kafka, tg.view.Brokers, s.Key)
	if err == nil {
		differing, err = kafkaadmin.Changed(ctx, tg.kafka, values)
	}
	if err == nil && len(differing)+len(own) == 0 {
		return at, false, nil
	}
	if err == nil {
		at.DeletesSooner, err = kafkaadmin.DeletesSooner(ctx, tg.kafka, s.Key, s.After)
	}
	if err == nil {
		err = errors.Join(kafkaadmin.Validate(ctx, tg.kafka, values), own.ValidateRemoval(ctx, tg.kafka, s.Key))
	}
	if len(own) > 0 {
		at.Replaces = own.String()
	}
	at.IsRejected = err != nil
	_, err = rejectionOf(err)
	return at, true, err
}
