package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/writeback"
	"tidemark/internal/source"
)

const (
	// TopicsPerRequest keeps requests and responses small.
	TopicsPerRequest = 500
	// configsPerRequest stays below the 10,000 metadata records that Kafka's controller accepts.
	configsPerRequest = 9000
)

// Describe reads the configs of topics.
func Describe(ctx context.Context, kafka source.Writer, topics []string) (map[string]source.TopicConfigs, error) {
	all := map[string]source.TopicConfigs{}
	for names := range slices.Chunk(topics, TopicsPerRequest) {
		configs, err := kafka.TopicConfigs(ctx, names)
		if err != nil {
			return all, err
		}
		maps.Copy(all, configs)
	}
	return all, nil
}

// Configure sets and removes configs, and waits until each of the brokers reports that.
func Configure(ctx context.Context, kafka source.Writer, brokers []source.Broker, values source.ConfigValues) error {
	maps.DeleteFunc(values, func(_ string, configs map[string]*string) bool { return len(configs) == 0 })
	if len(values) == 0 {
		return nil
	}
	perRequest := TopicsPerRequest
	for _, configs := range values {
		perRequest = min(perRequest, configsPerRequest/len(configs))
	}
	for names := range slices.Chunk(slices.Sorted(maps.Keys(values)), perRequest) {
		chunk := source.ConfigValues{}
		for _, name := range names {
			chunk[name] = values[name]
		}
		if err := kafka.AlterConfigs(ctx, chunk, false); err != nil {
			return err
		}
	}
	for _, b := range brokers {
		if err := Await(ctx, IsRefusal, func() error { return checkApplied(ctx, kafka, b, values) }); err != nil {
			return err
		}
	}
	return nil
}

func checkApplied(ctx context.Context, kafka source.Writer, b source.Broker, values source.ConfigValues) error {
	have, err := kafka.ConfigsAt(ctx, b.ID, values)
	if err != nil {
		return err
	}
	for name, configs := range values {
		for key, value := range configs {
			if !writeback.IsApplied(have[name][key], value) {
				return fmt.Errorf("broker %d of Kafka has not applied the new %s to %s", b.ID, key, cmp.Or(name, "itself"))
			}
		}
	}
	return nil
}

// UnsetKeys returns the keys of a plan that a topic has no value for at a stage.
func UnsetKeys(settings []meta.ReturnSetting, at writeback.Stage) (keys []string) {
	for _, s := range settings {
		if writeback.Value(s, at) == nil {
			keys = append(keys, s.Key)
		}
	}
	return keys
}

// ClearStale keeps the settings of a deleted topic from returning to its successor. It takes the
// keys that each topic must not have, and returns the topics for which Kafka has refused.
//
// A KRaft node that starts reads its metadata log as one change. Deleting a topic then removes
// only the settings that were in the last snapshot, so the others go to the next topic of that
// name. A record for the key on the new topic prevents that, but Kafka writes none for the removal
// of a key that is not set. So each key is set to its present value first.
func ClearStale(ctx context.Context, kafka source.Writer, brokers []source.Broker, keys map[string][]string) (refused []string, err error) {
	maps.DeleteFunc(keys, func(_ string, list []string) bool { return len(list) == 0 })
	names := slices.Sorted(maps.Keys(keys))
	present, err := describeExisting(ctx, kafka, names)
	if err != nil {
		return nil, err
	}
	if err = setAndRemove(ctx, kafka, brokers, present, keys); !IsRefusal(err) {
		return nil, err
	}
	for _, name := range names { // a policy may object to a single key
		for _, key := range keys[name] {
			err := setAndRemove(ctx, kafka, brokers, present, map[string][]string{name: {key}})
			if IsRefusal(err) {
				refused = append(refused, name)
			} else if err != nil {
				return nil, err
			}
		}
	}
	return slices.Compact(refused), nil
}

// describeExisting waits until the broker that responds knows the topics.
func describeExisting(ctx context.Context, kafka source.Writer, topics []string) (configs map[string]source.TopicConfigs, err error) {
	err = Await(ctx, IsRefusal, func() (err error) {
		configs, err = Describe(ctx, kafka, topics)
		for _, name := range topics {
			err = cmp.Or(err, source.Rejection("describe configs of "+name, configs[name].Code, nil))
		}
		return err
	})
	return configs, err
}

func setAndRemove(ctx context.Context, kafka source.Writer, brokers []source.Broker, present map[string]source.TopicConfigs, keys map[string][]string) error {
	set, remove := source.ConfigValues{}, source.ConfigValues{}
	for name, list := range keys {
		set[name], remove[name] = map[string]*string{}, map[string]*string{}
		for _, key := range list {
			value, known := present[name].Set[key]
			if !known {
				value, known = present[name].Inherited[key]
			}
			if known {
				set[name][key], remove[name][key] = &value, nil
			}
		}
	}
	if err := Configure(ctx, kafka, brokers, set); err != nil {
		return err
	}
	return Configure(ctx, kafka, brokers, remove)
}

// ApplyFinal gives topics their settings after a copy. Retention must not come back while a
// compacted topic still has the policy delete, so the policies go first.
func ApplyFinal(ctx context.Context, kafka source.Writer, brokers []source.Broker, values source.ConfigValues) error {
	policies := source.ConfigValues{}
	for name, configs := range values {
		if policy, ok := configs[writeback.CleanupPolicy]; ok {
			policies[name] = map[string]*string{writeback.CleanupPolicy: policy}
		}
	}
	if err := Configure(ctx, kafka, brokers, policies); err != nil {
		return err
	}
	return Configure(ctx, kafka, brokers, values)
}
