package kafkaadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/source"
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
	if err := alter(ctx, kafka, values, false); err != nil {
		return err
	}
	return source.Overlap(ctx, len(brokers), source.BrokersAtOnce, func(i int) error {
		return Await(ctx, IsRefusal, func() error { return checkApplied(ctx, kafka, brokers[i], values) })
	})
}

// Validate asks whether Kafka would accept a Configure.
func Validate(ctx context.Context, kafka source.Writer, values source.ConfigValues) error {
	return alter(ctx, kafka, values, true)
}

func alter(ctx context.Context, kafka source.Writer, values source.ConfigValues, validateOnly bool) error {
	for _, chunk := range chunks(values) {
		err := kafka.AlterConfigs(ctx, chunk, validateOnly)
		if step, differs := viaCompact(chunk); differs && IsForbidden(err) {
			err = kafka.AlterConfigs(ctx, step, validateOnly)
			if err == nil && !validateOnly {
				err = Await(ctx, func(err error) bool {
					return !IsForbidden(err)
				}, func() error { return kafka.AlterConfigs(ctx, chunk, false) })
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// viaCompact returns the values with the policy compact in place of compact,delete. Confluent Cloud
// allows the change from delete only by way of that.
func viaCompact(values source.ConfigValues) (step source.ConfigValues, differs bool) {
	step = maps.Clone(values)
	for name, configs := range values {
		if policy := configs[writeback.CleanupPolicy]; policy != nil && strings.Contains(*policy, "compact") &&
			strings.Contains(*policy, "delete") {
			step[name], differs = maps.Clone(configs), true
			step[name][writeback.CleanupPolicy] = new("compact")
		}
	}
	return step, differs
}

// chunks divides values into requests, without the resources that have none.
func chunks(values source.ConfigValues) (list []source.ConfigValues) {
	perRequest := TopicsPerRequest
	var all []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if n := len(values[name]); n > 0 {
			all, perRequest = append(all, name), min(perRequest, configsPerRequest/n)
		}
	}
	for names := range slices.Chunk(all, perRequest) {
		chunk := source.ConfigValues{}
		for _, name := range names {
			chunk[name] = values[name]
		}
		list = append(list, chunk)
	}
	return list
}

// Changed returns the keys of each resource that do not have the expected values.
func Changed(ctx context.Context, kafka source.Writer, expected source.ConfigValues) (map[string][]string, error) {
	changed := map[string][]string{}
	for _, chunk := range chunks(expected) {
		have, err := kafka.ConfigsAt(ctx, types.NoBroker, chunk)
		if err != nil {
			return nil, err
		}
		for name, configs := range chunk {
			for _, key := range slices.Sorted(maps.Keys(configs)) {
				if !writeback.IsApplied(have[name][key], configs[key]) {
					changed[name] = append(changed[name], key)
				}
			}
		}
	}
	return changed, nil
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
	rejected := make([][]string, len(names))
	err = source.Overlap(ctx, len(names), source.RequestsAtOnce, func(i int) error {
		for _, key := range keys[names[i]] { // a policy may object to a single key
			err := setAndRemove(ctx, kafka, brokers, present, map[string][]string{names[i]: {key}})
			if IsRefusal(err) {
				rejected[i] = names[i : i+1]
			} else if err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return slices.Concat(rejected...), nil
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

// ApplyAllowed is ApplyFinal without the values that Kafka forbids, which it returns. A topic that cannot get
// its cleanup.policy keeps all of its temporary settings, because its retention must not apply under another policy.
func ApplyAllowed(
	ctx context.Context, kafka source.Writer, brokers []source.Broker, values source.ConfigValues,
) (left []string, err error) {
	if err := ApplyFinal(ctx, kafka, brokers, values); !IsForbidden(err) {
		return nil, err
	}
	changed, err := Changed(ctx, kafka, values)
	if err != nil {
		return nil, err
	}
	names := slices.Sorted(maps.Keys(changed))
	forbidden := make([][]string, len(names))
	err = source.Overlap(ctx, len(names), source.RequestsAtOnce, func(i int) (err error) {
		forbidden[i], err = applyEach(changed[names[i]], func(key string) error {
			return Configure(ctx, kafka, brokers, source.ConfigValues{names[i]: {key: values[names[i]][key]}})
		})
		return err
	})
	if err != nil {
		return nil, err
	}
	for i, name := range names {
		for _, key := range forbidden[i] {
			left = append(left, key+" of "+cmp.Or(name, "the brokers"))
		}
	}
	return left, nil
}

// applyEach applies the sorted keys of one resource in a safe order, and returns those that keep their values.
func applyEach(keys []string, apply func(key string) error) (left []string, err error) {
	slices.Reverse(keys) // the minimum compaction lag falls before the maximum
	if i := slices.Index(keys, writeback.CleanupPolicy); i >= 0 {
		keys = slices.Insert(slices.Delete(keys, i, i+1), 0, writeback.CleanupPolicy)
	}
	for _, key := range keys {
		switch err := apply(key); {
		case err == nil:
		case !IsForbidden(err):
			return nil, err
		case key == writeback.CleanupPolicy:
			return keys, nil
		default:
			left = append(left, key)
		}
	}
	return left, nil
}
