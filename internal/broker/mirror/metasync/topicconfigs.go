package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/mirror/host"
	"tidemark/internal/broker/mirror/topicconfig"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/source"
)

// topicConfigs is one topic's configuration at the source, or why it is unknown.
type topicConfigs struct {
	at  source.TopicConfigs
	set map[string]string // what a new topic gets here; nil if unknown
	err error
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
	image := syncer.link.Node.Image()
	for chunk := range slices.Chunk(topics, topicsPerDescribe) {
		client, err := syncer.link.Source()
		var all map[string]source.TopicConfigs
		if err == nil {
			all, err = client.TopicConfigs(ctx, chunk)
		}
		for _, name := range chunk {
			tc, ok := all[name]
			_, exists := image.TopicByName(name)
			switch {
			case err != nil:
				out[name] = topicConfigs{err: err}
			case !ok || tc.Code != 0:
				out[name] = topicConfigs{err: configsDenied(tc.Code)}
			case exists:
				out[name] = topicConfigs{at: tc}
			default:
				out[name] = topicConfigs{at: tc, set: syncer.link.ConfigPolicy().Resolve(tc, nil).Configs}
			}
		}
	}
	return out
}

// SyncConfigs copies the topics' configs and reports what differs from the source.
func (syncer *Syncer) syncConfigs(ctx context.Context, topics []string) {
	var faults []error
	results := map[string]topicconfig.Result{}
	for chunk := range slices.Chunk(topics, topicsPerDescribe) {
		configs := syncer.sourceConfigs(ctx, chunk)
		for _, name := range chunk {
			var result topicconfig.Result
			err := configs[name].err
			if err == nil {
				result, err = syncer.setConfigs(ctx, name, configs[name].at)
			}
			if err != nil {
				faults = append(faults, fmt.Errorf("topic %s: %w", name, err))
			} else {
				results[name] = result
			}
		}
	}
	// A topic that failed over or could not be read keeps its last result.
	if last := syncer.link.TopicConfigs.Load(); last != nil {
		image := syncer.link.Node.Image()
		for name, result := range *last {
			if _, synced := results[name]; !synced && host.IsMirrored(image, syncer.link.Name, name) {
				results[name] = result
			}
		}
	}
	syncer.link.TopicConfigs.Store(&results)
	syncer.link.Health.Note(host.SyncConfigs, topicconfig.Notes(results))
	if err := errors.Join(faults...); err != nil {
		syncer.link.NoteFault(host.SyncConfigs, err)
		return
	}
	syncer.link.Health.OK(host.SyncConfigs)
}

func (syncer *Syncer) setConfigs(ctx context.Context, topic string, at source.TopicConfigs) (result topicconfig.Result, err error) {
	err = syncer.link.CommitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		t, ok := image.TopicByName(topic)
		if !ok {
			return nil, nil
		}
		result = syncer.link.ConfigPolicy().Resolve(at, t.Record.Configs)
		if follows, promoted := syncer.follows(image, t.ID); !follows || promoted {
			return nil, nil
		}
		next := result.Configs
		if maps.Equal(next, t.Record.Configs) || !syncer.writesSecurity(image) && topicconfig.Agree(next, t.Record.Configs, at) {
			return nil, nil
		}
		syncer.link.Logger.Info("topic configs copied from the source", "mirror", syncer.link.Name, "topic", topic, "configs", next)
		minISR := int(syncer.link.Config.Topic(next).MinInsyncReplicas)
		return control.AlterTopicConfigs(image, t.ID, next, minISR, syncer.link.Node.Me(), syncer.link.Node.Limits())
	})
	return result, err
}
