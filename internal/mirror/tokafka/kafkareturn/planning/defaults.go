package planning

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// A broker default that Kafka lacks is planned as settings of the topics, so that it counts in every forecast.
// With meta.CarryChanges, it then becomes Kafka's default, and those settings are removed.

var (
	noteSetsDefaults = note.Outcome.Of("defaults").Says("It sets these defaults, which apply here, on all of " +
		"Kafka's brokers in place of any values of their own")
	noteDefaultsOnTopics = warning("defaults-on-topics", "Kafka does not let the return set these defaults on all of "+
		"its brokers, so only the returned topics get them, as their own settings")
	noteDefaultsShared = warning("defaults-on-topics", "Kafka has other topics, or may hide some from this user, "+
		"so only the returned topics get these defaults of the source, as their own settings")
	noteDefaultsDelete = warning("defaults-delete", "These defaults could delete records of Kafka's other topics, "+
		"so only the returned topics get them, as their own settings")
)

// changedDefaults returns the defaults that were set here since the failover, that every running broker has, and that
// topics would carry.
func (p *planner) changedDefaults() (changed []meta.ReturnSetting) {
	if p.early {
		return nil
	}
	mirror, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	inForce := p.env.Config.DynamicTopicDefaults()
	for _, key := range planrecord.Sorted(p.rec.CurrentStay().Defaults) {
		value, set := commonValue(p.image, key)
		topicKey := config.TopicKeyOf(key)
		if set && value == inForce[topicKey] && isCarriedDefault(topicKey) && !slices.Contains(mirror.ConfigExclude, topicKey) {
			changed = append(changed, writeback.NewSetting(key, nil, nil, &value))
		}
	}
	return changed
}

// lostDefaults returns the inherited defaults of topics that another Kafka lacks. It returns none if that Kafka may have
// topics besides the returned ones, because those have never had the source's defaults.
func (p *planner) lostDefaults(ctx context.Context, atKafka map[string]string) (lost []meta.ReturnSetting, err error) {
	inheritsFromSource := p.image.Inherited().ClusterID == p.rec.SourceClusterID
	if p.early || p.ret.ClusterID == p.rec.SourceClusterID || !inheritsFromSource {
		return nil, nil
	}
	mirror, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	inherited := p.image.Inherited().Configs
	for _, key := range slices.Sorted(maps.Keys(inherited)) {
		value, topicKey := inherited[key], config.TopicKeyOf(key)
		present, shown := atKafka[topicKey]
		differs := shown && !writeback.SameValue(present, value)
		if differs && p.env.Config.Inherits(key) && !slices.Contains(mirror.ConfigExclude, topicKey) {
			lost = append(lost, writeback.NewSetting(key, nil, nil, &value))
		}
	}
	if len(lost) == 0 {
		return nil, nil
	}
	isShared, err := kafkaadmin.MayHaveOtherTopics(ctx, p.kafka, p.topics)
	if err != nil {
		return nil, err
	}
	if isShared {
		for _, s := range lost {
			p.notes.AddFor(noteDefaultsShared, s.Key+"="+s.After)
		}
		return nil, nil
	}
	return lost, nil
}

// commonValue returns the dynamic value of a broker config if all running brokers have the same.
func commonValue(image *meta.Image, key string) (value string, common bool) {
	values := map[string]bool{}
	for broker := range image.Brokers() {
		var set bool
		value, set = dynamicValue(image, broker.ID, key)
		if !set {
			return "", false
		}
		values[value] = true
	}
	return value, len(values) == 1
}

func dynamicValue(image *meta.Image, broker types.BrokerID, key string) (value string, set bool) {
	for _, scope := range []types.BrokerID{broker, types.NoBroker} {
		stored, exists := image.BrokerConfig(scope)
		if !exists || stored.Record == nil {
			continue
		}
		if value, set := stored.Record.Configs[key]; set {
			return value, true
		}
	}
	return "", false
}

// clusterConfig returns this node's configuration without the dynamic values that other running brokers do not share.
func (p *planner) clusterConfig() *config.Broker {
	return p.env.Config.WithoutOwn(func(key string) bool {
		_, common := commonValue(p.image, key)
		return !common
	})
}

// isCarriedDefault is false for the settings that only say how this cluster stores a topic.
func isCarriedDefault(topicKey string) bool {
	return !topicconfig.IsStorage(topicKey) || topicconfig.IsRetention(topicKey)
}

// planDefaults chooses the defaults to set at Kafka.
// A return of some topics sets none, because Kafka's other topics are not saved yet.
func (p *planner) planDefaults(ctx context.Context, atKafka map[string]string) error {
	if len(p.request.Topics) > 0 {
		return nil
	}
	lost, err := p.lostDefaults(ctx, atKafka)
	if err != nil {
		return err
	}
	wanted := append(p.changedDefaults(), lost...)
	slices.SortFunc(wanted, func(a, b meta.ReturnSetting) int { return strings.Compare(a.Key, b.Key) })
	for _, s := range wanted {
		at, err := p.checkDefault(ctx, s)
		switch text := s.Key + "=" + s.After; {
		case err != nil:
			return err
		case !at.needed:
		case at.deletesSooner:
			p.notes.AddFor(noteDefaultsDelete, text)
		case !at.allowed:
			p.notes.AddFor(noteDefaultsOnTopics, text)
		case !p.carries(meta.CarryChanges):
			p.changes.leave("the default " + text + " for other topics than the returned ones")
		default:
			p.ret.Defaults = append(p.ret.Defaults, s)
			if len(at.own) > 0 {
				text += " (" + at.own.String() + ")"
			}
			p.notes.AddFor(noteSetsDefaults, text)
		}
	}
	return nil
}

// defaultAtKafka says whether one of Kafka's brokers lacks a default, and whether Kafka would accept it.
type defaultAtKafka struct {
	needed, allowed, deletesSooner bool
	own                            kafkaadmin.OwnValues
}

func (p *planner) checkDefault(ctx context.Context, s meta.ReturnSetting) (at defaultAtKafka, err error) {
	values := source.ConfigValues{source.AllBrokers: {s.Key: &s.After}}
	var differing map[string][]string
	at.own, err = kafkaadmin.ReadOwnValues(ctx, p.kafka, p.view.Brokers, s.Key)
	if err == nil {
		differing, err = kafkaadmin.Changed(ctx, p.kafka, values)
	}
	at.needed = err != nil || len(differing) > 0 || len(at.own) > 0
	if err == nil && at.needed {
		at.deletesSooner, err = kafkaadmin.DeletesSooner(ctx, p.kafka, s.Key, s.After)
	}
	if err == nil && at.needed {
		err = errors.Join(kafkaadmin.Validate(ctx, p.kafka, values), at.own.ValidateRemoval(ctx, p.kafka, s.Key))
	}
	at.allowed = err == nil
	if source.CodeOf(err) != source.CodeNone {
		return at, nil
	}
	return at, err
}

// pinAgainstDefaults keeps the new defaults from changing a final value that a topic would only inherit.
func (p *planner) pinAgainstDefaults(c *writeback.Configs) {
	for _, s := range p.ret.Defaults {
		if key := config.TopicKeyOf(s.Key); !writeback.SameValue(c.Final(key), s.After) {
			c.Pinned = append(c.Pinned, key)
		}
	}
}

// defaulted returns the keys of a planned topic that it has from the new defaults.
func (p *planner) defaulted(t *meta.ReturnTopic, local *meta.Topic) (keys []string) {
	final := writeback.Values(t.Settings, writeback.After)
	for _, s := range p.ret.Defaults {
		key := config.TopicKeyOf(s.Key)
		if _, own := local.Record.Configs[key]; !own && writeback.IsApplied(final[key], &s.After) {
			keys = append(keys, key)
		}
	}
	return keys
}
