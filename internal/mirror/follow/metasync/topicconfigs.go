package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/mirror/follow/topicconfig"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/role/sizefence"
	"tidemark/internal/protocol/source"
)

// topicConfigs is one topic's configuration at the source, or why it is unknown.
type topicConfigs struct {
	at  source.TopicConfigs
	set map[string]string // what a new topic gets here; nil if unknown
	err error
	// isFenced is set if the topic has a fence's size limit. at then lacks the fence's values, and those that they hide.
	isFenced bool
}

// configsDenied is the error code with which the source responded to DescribeConfigs.
type configsDenied source.Code

func (e configsDenied) Error() string {
	return fmt.Sprintf("the source responds %s to DescribeConfigs", source.Code(e))
}

// topicsPerDescribe bounds one DescribeConfigs request.
const topicsPerDescribe = 500

// sourceConfigs reads the configs in force for topics at the source.
func (syncer *Syncer) sourceConfigs(ctx context.Context, topics []string) map[string]topicConfigs {
	out := make(map[string]topicConfigs, len(topics))
	image, brokers := syncer.link.Node.Image(), syncer.brokers.Load()
	for chunk := range slices.Chunk(topics, topicsPerDescribe) {
		client, err := syncer.link.Source()
		var all map[string]source.TopicConfigs
		if err == nil {
			all, err = client.TopicConfigs(ctx, chunk)
		}
		for _, name := range chunk {
			tc, ok := all[name]
			if brokers != nil {
				brokers.Apply(tc)
			}
			isFenced := sizefence.HasLimit(tc)
			if isFenced {
				tc.Set = writeback.WithoutFreeze(tc.Set)
			}
			_, exists := image.TopicByName(name)
			switch {
			case err != nil:
				out[name] = topicConfigs{err: err}
			case !ok || tc.Code != 0:
				out[name] = topicConfigs{err: configsDenied(tc.Code)}
			case exists:
				out[name] = topicConfigs{at: tc, isFenced: isFenced}
			default:
				out[name] = topicConfigs{at: tc, set: syncer.configPolicy().Resolve(tc, nil).Configs, isFenced: isFenced}
			}
		}
	}
	return out
}

// syncConfigs copies the topics' configs and reports what differs from the source. Topics from
// which a setting would be removed come last, because all removals are assessed together.
func (syncer *Syncer) syncConfigs(ctx context.Context, md *source.Metadata, topics []string) error {
	var faults []error
	results, round := map[string]topicconfig.Result{}, syncer.newSettingsRound()
	listed, recording := topicsByName(md), syncer.link.Past.IsOn(syncer.link.Name)
	apply := func(name string, at source.TopicConfigs, err error) {
		var result topicconfig.Result
		if err == nil {
			result, err = syncer.setConfigs(ctx, name, at, round.removals[name])
		}
		if err == nil {
			err = syncer.rememberRetention(ctx, name, result.SourceRetention)
		}
		if err == nil {
			err = syncer.rememberOriginal(ctx, name, syncer.configPolicy().Original(listed[name], at, result))
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("topic %s: %w", name, err))
			return
		}
		results[name] = result
		round.remember(name, at)
	}
	var fenced []string
	deferred := map[string]source.TopicConfigs{}
	for chunk := range slices.Chunk(topics, topicsPerDescribe) {
		configs := syncer.sourceConfigs(ctx, chunk)
		for _, name := range chunk {
			c := configs[name]
			if errors.Is(c.err, configsDenied(source.CodeUnknownTopicOrPartition)) {
				continue // deleted since it was listed
			}
			if e, ok := syncer.link.Node.Image().Mirror(syncer.link.Name); ok && e.Record.IsRestoring(name) {
				continue // its settings may be temporary
			}
			if c.isFenced { // the copy keeps its settings, or it would reject every write after a failover
				fenced = append(fenced, name)
				continue
			}
			if c.err == nil && recording {
				syncer.recordOriginal(listed[name], c.at)
			}
			if c.err == nil && round.compare(name, c.at) {
				deferred[name] = c.at
			} else {
				apply(name, c.at, c.err)
			}
		}
	}
	err := round.decide(ctx)
	for _, name := range slices.Sorted(maps.Keys(deferred)) {
		apply(name, round.withHeld(name, deferred[name]), err)
	}
	syncer.settings.Store(round.next)
	syncer.addLastResults(results)
	syncer.warnUnsaved(syncer.raiseMinISR(ctx, results))
	syncer.link.TopicConfigs.Store(&results)
	syncer.link.Health.Note(host.SyncConfigs, append(topicconfig.Notes(results), syncer.fencedNotes(fenced)...))
	return errors.Join(faults...)
}

// addLastResults gives the topics that failed over or could not be read their last result.
func (syncer *Syncer) addLastResults(results map[string]topicconfig.Result) {
	last, image := syncer.link.TopicConfigs.Load(), syncer.link.Node.Image()
	if last == nil {
		return
	}
	for name, result := range *last {
		if _, synced := results[name]; !synced && host.IsMirrored(image, syncer.link.Name, name) {
			results[name] = result
		}
	}
}

// setConfigs stores a topic's configs. reset are the keys that the source no longer sets.
func (syncer *Syncer) setConfigs(ctx context.Context, topic string, at source.TopicConfigs, reset map[string]string) (result topicconfig.Result, err error) {
	var replaced map[string]string
	err = syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		replaced = nil
		t, ok := image.TopicByName(topic)
		if !ok {
			return nil, nil
		}
		result = syncer.configPolicy().Resolve(at, t.Record.Configs)
		next := result.Configs
		if maps.Equal(next, t.Record.Configs) || !syncer.writesSecurity(image) && topicconfig.Agree(next, t.Record.Configs, at) {
			return nil, nil
		}
		if follows, promoted := syncer.follows(image, t.ID); !follows || promoted {
			return nil, nil
		}
		syncer.link.Logger.Info("topic configs copied from the source", "mirror", syncer.link.Name, "topic", topic, "configs", next)
		replaced = syncer.link.Config.WithInherited(t.Record.Configs)
		minISR := int(syncer.link.Config.Topic(next).MinInsyncReplicas)
		return control.AlterTopicConfigs(image, t.ID, next, minISR, syncer.link.Node.Me(), syncer.link.Node.Limits())
	})
	for _, key := range slices.Sorted(maps.Keys(replaced)) {
		_, stored := result.Configs[key]
		_, wasReset := reset[key]
		changed := syncer.link.Config.TopicText(result.Configs, key) != replaced[key]
		if err == nil && changed && (!stored || wasReset) {
			syncer.removed(settingRemovals, topic, settingName(topic, key, replaced[key]))
		}
	}
	return result, err
}
