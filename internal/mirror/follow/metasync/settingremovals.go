package metasync

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/protocol/source"
)

// settingsMemory is what one config sync leaves for the next. It is immutable once stored.
type settingsMemory struct {
	// configured has, by topic, the keys that someone had set at the source: true if on the topic
	// itself, false if on its brokers.
	configured map[string]map[string]bool
	// retained are the topics with a held setting that decides when records are deleted.
	retained map[string]bool
}

// settingsRound finds the topic settings that the source has removed since the last config sync.
type settingsRound struct {
	syncer   *Syncer
	next     *settingsMemory
	listing  sourceloss.Listing
	compared map[string]bool
	// removals has the values here of the removed settings, by topic and key.
	removals map[string]map[string]string
	keep     map[string]bool
}

func (syncer *Syncer) newSettingsRound() *settingsRound {
	r := &settingsRound{syncer: syncer, compared: map[string]bool{}, removals: map[string]map[string]string{},
		next: &settingsMemory{configured: map[string]map[string]bool{}}}
	if last := syncer.settings.Load(); last != nil {
		image := syncer.link.Node.Image()
		for topic, keys := range last.configured {
			if _, exists := image.TopicByName(topic); exists {
				r.next.configured[topic] = keys
			}
		}
		r.next.retained = last.retained
	}
	return r
}

func settingName(topic, key, value string) string { return topic + " " + key + "=" + value }

// compare reports whether copying a topic's configs would remove a setting. Without an earlier
// round, any value that changes to an inherited one counts as removed.
func (r *settingsRound) compare(topic string, at source.TopicConfigs) bool {
	t, ok := r.syncer.link.Node.Image().TopicByName(topic)
	if !ok {
		return false
	}
	r.compared[topic] = true
	before, known := r.next.configured[topic]
	resolved := sync.OnceValue(func() topicconfig.Result { return r.syncer.configPolicy().Resolve(at, t.Record.Configs) })
	node := r.syncer.link.Config
	for key, value := range node.WithInherited(t.Record.Configs) {
		_, own := at.Set[key]
		wasOwn, wasConfigured := before[key]
		switch inherited, listed := at.Inherited[key]; {
		case own:
			r.listing.Remaining++
		case listed && inherited == value, node.TopicText(resolved().Configs, key) == value:
		case !listed && !isStored(t.Record.Configs, key, value): // a default that this source does not have
		case slices.ContainsFunc(resolved().Differences, func(d topicconfig.Difference) bool { return d.Key == key }): // decided here
		case isFinishedSetting(r.syncer.link.Record().SourceRestore, topic, key, value):
		case !known || wasOwn || wasConfigured && at.Default[key]:
			if r.removals[topic] == nil {
				r.removals[topic] = map[string]string{}
			}
			r.removals[topic][key] = value
			r.listing.Missing = append(r.listing.Missing, settingName(topic, key, value))
		}
	}
	return len(r.removals[topic]) > 0
}

// isFinishedSetting reports whether a value is a temporary one that a restore's --finish removes. ret may be nil.
func isFinishedSetting(ret *meta.Return, topic, key, value string) bool {
	isTemporary := func(s meta.ReturnSetting) bool { return s.Key == key && s.Before == value }
	return ret != nil && slices.ContainsFunc(ret.ToSource.Finish, func(t meta.UnfinishedTopic) bool {
		return t.Name == topic && slices.ContainsFunc(t.Settings, isTemporary)
	})
}

func isStored(configs map[string]string, key, value string) bool {
	stored, ok := configs[key]
	return ok && stored == value
}

// decide determines which of the removed settings stay.
func (r *settingsRound) decide(ctx context.Context) (err error) {
	if held := r.syncer.guards.held(settingRemovals); len(held) > 0 {
		mirrored, orphans := r.syncer.mirroredTopics(r.syncer.link.Node.Image())
		for _, item := range held {
			topic, _, _ := strings.Cut(item, " ")
			if _, ok := mirrored[topic]; ok && !orphans[topic] && !r.compared[topic] { // it could not be read this time
				r.listing.Missing = append(r.listing.Missing, item)
			}
		}
	}
	if r.keep, err = r.syncer.hold(ctx, settingRemovals, r.listing); err != nil {
		return err
	}
	r.next.retained = map[string]bool{}
	for item := range r.keep {
		topic, setting, _ := strings.Cut(item, " ")
		if key, _, _ := strings.Cut(setting, "="); topicconfig.IsRetention(key) || key == "cleanup.policy" {
			r.next.retained[topic] = true
		}
	}
	return nil
}

// withHeld returns a topic's configs as if the source still had the held settings.
func (r *settingsRound) withHeld(topic string, at source.TopicConfigs) source.TopicConfigs {
	set := map[string]string{}
	maps.Copy(set, at.Set)
	for key, value := range r.removals[topic] {
		if r.keep[settingName(topic, key, value)] {
			set[key] = value
		}
	}
	at.Set = set
	return at
}

// remember notes the configs that were copied.
func (r *settingsRound) remember(topic string, at source.TopicConfigs) {
	keys := map[string]bool{}
	for key := range at.Inherited {
		if !at.Default[key] {
			keys[key] = false
		}
	}
	for key := range at.Set {
		keys[key] = true
	}
	r.next.configured[topic] = keys
}

// RetainsRecords reports whether a topic's log start must not follow the source's, because the
// source may be deleting records under default settings after it lost the topic's own.
func (syncer *Syncer) RetainsRecords(topic string) bool {
	if last := syncer.settings.Load(); last != nil && last.retained != nil {
		return last.retained[topic]
	}
	return slices.Contains(syncer.link.Record().HeldRemovals, settingRemovals.sync)
}
