package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/broker/mirror/topicconfig"
	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/log"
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

func (r *run) configPolicy() topicconfig.Policy {
	return topicconfig.Policy{Node: r.m.o.Config, Mirror: r.settings.Load()}
}

// sourceConfigs reads the configs in force for topics at the source.
func (r *run) sourceConfigs(ctx context.Context, topics []string) map[string]topicConfigs {
	out := make(map[string]topicConfigs, len(topics))
	image := r.m.o.Node.Image()
	for chunk := range slices.Chunk(topics, topicsPerDescribe) {
		client, err := r.source()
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
				out[name] = topicConfigs{at: tc, set: r.configPolicy().Resolve(tc, nil).Configs}
			}
		}
	}
	return out
}

// syncConfigs copies the topics' configs and reports what differs from the source.
func (r *run) syncConfigs(ctx context.Context, topics []string) {
	var faults []error
	results := map[string]topicconfig.Result{}
	for chunk := range slices.Chunk(topics, topicsPerDescribe) {
		configs := r.sourceConfigs(ctx, chunk)
		for _, name := range chunk {
			var result topicconfig.Result
			err := configs[name].err
			if err == nil {
				result, err = r.setConfigs(ctx, name, configs[name].at)
			}
			if err != nil {
				faults = append(faults, fmt.Errorf("topic %s: %w", name, err))
			} else {
				results[name] = result
			}
		}
	}
	// A topic that failed over or could not be read keeps its last result.
	if last := r.configs.Load(); last != nil {
		image := r.m.o.Node.Image()
		for name, result := range *last {
			if _, synced := results[name]; !synced && isMirrored(image, r.name, name) {
				results[name] = result
			}
		}
	}
	r.configs.Store(&results)
	r.health.note(syncConfigs, topicconfig.Notes(results))
	if err := errors.Join(faults...); err != nil {
		r.noteFault(syncConfigs, err)
		return
	}
	r.health.ok(syncConfigs)
}

func (r *run) setConfigs(ctx context.Context, topic string, at source.TopicConfigs) (result topicconfig.Result, err error) {
	err = r.m.commitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		t, ok := image.TopicByName(topic)
		if !ok {
			return nil, nil
		}
		result = r.configPolicy().Resolve(at, t.Record.Configs)
		if follows, promoted := r.follows(image, t.ID); !follows || promoted {
			return nil, nil
		}
		next := result.Configs
		if maps.Equal(next, t.Record.Configs) || !r.writesSecurity(image) && topicconfig.Agree(next, t.Record.Configs, at) {
			return nil, nil
		}
		r.m.log.Info("topic configs copied from the source", "mirror", r.name, "topic", topic, "configs", next)
		minISR := int(r.m.o.Config.Topic(next).MinInsyncReplicas)
		return control.AlterTopicConfigs(image, t.ID, next, minISR, r.m.o.Node.Me(), r.m.o.Node.Limits())
	})
	return result, err
}

// Retention returns a function that says which retention limits this node applies to a
// partition. A mirrored partition loses records only when the source deletes them, unless
// the operator chose a limit.
func Retention(image *meta.Image, node *config.Broker) func(types.TopicID, *meta.PartitionRecord) log.Limits {
	policies := map[string]topicconfig.Policy{}
	for e := range image.Mirrors() {
		if settings, err := settingsOf(node.Mirror, e.Record.Settings); err == nil {
			policies[e.ID] = topicconfig.Policy{Node: node, Mirror: settings}
		}
	}
	return func(id types.TopicID, rec *meta.PartitionRecord) log.Limits {
		if rec == nil {
			return log.Limits{}
		}
		if !rec.IsMirror() {
			return log.Limits{Age: true, Size: true}
		}
		policy, known := policies[rec.Mirror.Name]
		t, exists := image.Topic(id)
		if !known || !exists {
			return log.Limits{}
		}
		return log.Limits{Age: policy.Enforces(topicconfig.RetentionMs, t.Record.Configs), Size: policy.Enforces(topicconfig.RetentionBytes, t.Record.Configs)}
	}
}
