package planning

import (
	"context"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/mirror/tokafka/kafkareturn/planrecord"
	"tidemark/internal/protocol/source"
)

// A broker default that was changed here since the failover is planned as settings of the topics, so that it counts in
// every forecast. With meta.CarryChanges, it then becomes Kafka's default, and those settings are removed.

var (
	noteSetsDefaults = note.Outcome.Of("defaults").Says("It sets on all of Kafka's brokers these defaults, " +
		"which were changed here")
	noteDefaultsOnTopics = warning("defaults-on-topics", "Kafka does not let the return set these defaults on all of "+
		"its brokers, so only the returned topics get them, as their own settings")
	noteDefaultsDelete = warning("defaults-delete", "These defaults could delete records of Kafka's other topics, "+
		"so only the returned topics get them, as their own settings")
)

// changedDefaults returns the cluster-wide defaults that were set here since the failover, and that topics would carry.
func (p *planner) changedDefaults() (changed []meta.ReturnSetting) {
	stored, exists := p.image.BrokerConfig(types.NoBroker)
	if p.early || !exists || stored.Record == nil {
		return nil
	}
	mirror, _ := mirrorconfig.SettingsOf(p.env.Config.Mirror, p.rec.Settings) // falls back to the node's
	inForce := p.env.Config.DynamicTopicDefaults()
	for _, key := range planrecord.Sorted(p.rec.CurrentStay().Defaults) {
		value, set := stored.Record.Configs[key]
		topicKey := config.TopicKeyOf(key)
		if set && value == inForce[topicKey] && isCarriedDefault(topicKey) && !slices.Contains(mirror.ConfigExclude, topicKey) {
			changed = append(changed, writeback.NewSetting(key, nil, nil, &value))
		}
	}
	return changed
}

// isCarriedDefault is false for the settings that only say how this cluster stores a topic.
func isCarriedDefault(topicKey string) bool {
	return !topicconfig.IsStorage(topicKey) || topicconfig.IsRetention(topicKey)
}

// planDefaults chooses the defaults to set at Kafka. present has the defaults of Kafka's topics.
// A return of some topics sets none, because Kafka's other topics are not saved yet.
func (p *planner) planDefaults(ctx context.Context, present map[string]string) error {
	if len(p.request.Topics) > 0 {
		return nil
	}
	for _, s := range p.changedDefaults() {
		needed, allowed, err := p.checkDefault(ctx, s)
		switch text := s.Key + "=" + s.After; {
		case err != nil:
			return err
		case !needed:
		case inherit.DeletesSooner(s.Key, present[config.TopicKeyOf(s.Key)], s.After):
			p.notes.AddFor(noteDefaultsDelete, text)
		case !allowed:
			p.notes.AddFor(noteDefaultsOnTopics, text)
		case !p.carries(meta.CarryChanges):
			p.changes.leave("the default " + text + " for other topics than the returned ones")
		default:
			p.ret.Defaults = append(p.ret.Defaults, s)
			p.notes.AddFor(noteSetsDefaults, text)
		}
	}
	return nil
}

// checkDefault reports whether Kafka lacks a default, and whether setting it would work on every broker.
func (p *planner) checkDefault(ctx context.Context, s meta.ReturnSetting) (needed, allowed bool, err error) {
	values := source.ConfigValues{source.AllBrokers: {s.Key: &s.After}}
	differing, err := kafkaadmin.Changed(ctx, p.kafka, values)
	if err == nil && len(differing) == 0 {
		return false, false, nil
	}
	if err == nil {
		err = kafkaadmin.Validate(ctx, p.kafka, values)
	}
	overridden := false
	for i := 0; i < len(p.view.Brokers) && err == nil && !overridden; i++ {
		_, overridden, err = p.kafka.BrokerConfig(ctx, p.view.Brokers[i].ID, s.Key)
	}
	if source.CodeOf(err) != source.CodeNone {
		return true, false, nil
	}
	return true, !overridden, err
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
