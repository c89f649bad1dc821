package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/source"
)

// topicConfigs is what is to be copied of one topic's configs, or why it isn't known.
type topicConfigs struct {
	set map[string]string // nil if not known
	err error
}

// topicsPerDescribe bounds one DescribeConfigs request.
const topicsPerDescribe = 500

// sourceConfigs gives what the source has set on topics, as far as it is to be
// copied and means something here.
func (r *run) sourceConfigs(ctx context.Context, topics []string) map[string]topicConfigs {
	out := make(map[string]topicConfigs, len(topics))
	exclude := r.settings.Load().ConfigExclude
	for chunk := range slices.Chunk(topics, topicsPerDescribe) {
		client, err := r.source()
		var all map[string]source.TopicConfigs
		if err == nil {
			all, err = client.TopicConfigs(ctx, chunk)
		}
		for _, name := range chunk {
			tc, ok := all[name]
			switch {
			case err != nil:
				out[name] = topicConfigs{err: err}
			case !ok || tc.Code != 0:
				out[name] = topicConfigs{err: fmt.Errorf("the source answers %s to DescribeConfigs", tc.Code)}
			default:
				out[name] = topicConfigs{set: usable(tc.Set, exclude)}
			}
		}
	}
	return out
}

// usable leaves out the configs that aren't to be copied or mean nothing here.
func usable(configs map[string]string, exclude []string) map[string]string {
	set := map[string]string{}
	for key, value := range configs {
		if !slices.Contains(exclude, key) && config.ValidateTopic(map[string]string{key: value}) == nil {
			set[key] = value
		}
	}
	return set
}

// syncConfigs copies the topics' configs. What the mirror doesn't copy stays as it is here.
func (r *run) syncConfigs(ctx context.Context, topics []string) {
	var faults []error
	configs := r.sourceConfigs(ctx, topics)
	for _, name := range topics {
		err := configs[name].err
		if err == nil {
			err = r.setConfigs(ctx, name, configs[name].set)
		}
		if err != nil {
			faults = append(faults, fmt.Errorf("topic %s: %w", name, err))
		}
	}
	if err := errors.Join(faults...); err != nil {
		r.noteFault(syncConfigs, err)
		return
	}
	r.health.ok(syncConfigs)
}

func (r *run) setConfigs(ctx context.Context, topic string, set map[string]string) error {
	exclude := r.settings.Load().ConfigExclude
	return r.m.commitAll(ctx, func(image *meta.Image) ([]meta.Plan, error) {
		t, ok := image.TopicByName(topic)
		if !ok {
			return nil, nil
		}
		if follows, promoted := r.follows(image, t.ID); !follows || promoted {
			return nil, nil
		}
		next := map[string]string{}
		for key, value := range t.Record.Configs {
			if slices.Contains(exclude, key) {
				next[key] = value
			}
		}
		same := true
		for key, value := range set {
			next[key] = value
			have, ok := t.Record.Configs[key]
			same = same && ok && have == value
		}
		if same && len(next) == len(t.Record.Configs) {
			return nil, nil
		}
		r.m.log.Info("topic configs copied from the source", "mirror", r.name, "topic", topic, "configs", next)
		minISR := int(r.m.o.Config.Topic(next).MinInsyncReplicas)
		return control.AlterTopicConfigs(image, t.ID, next, minISR, r.m.o.Node.Me(), r.m.o.Node.Limits())
	})
}
