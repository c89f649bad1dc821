package kafkaaccess

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkaadmin"
	"tidemark/internal/protocol/source"
)

// GroupStore is the part of Kafka that holds group configs.
type GroupStore interface {
	GroupConfigs(ctx context.Context, groups []string) (map[string]source.TopicConfigs, error)
	AlterGroupConfigs(ctx context.Context, values source.ConfigValues, validateOnly bool) error
}

// GroupSettings returns the configs that are set on the groups that sorted changes concern.
func GroupSettings(ctx context.Context, kafka GroupStore, changes []meta.GroupSetting) (map[meta.GroupKey]string, error) {
	var groups []string
	for _, c := range changes {
		groups = append(groups, c.Group)
	}
	present := map[meta.GroupKey]string{}
	for chunk := range slices.Chunk(slices.Compact(groups), kafkaadmin.TopicsPerRequest) {
		described, err := kafka.GroupConfigs(ctx, chunk)
		if err != nil {
			return nil, err
		}
		for group, configs := range described {
			if err := source.Rejection(fmt.Sprintf("describe configs of group %q", group), configs.Code, nil); err != nil {
				return nil, err
			}
			for key, value := range configs.Set {
				present[meta.GroupKey{Group: group, Key: key}] = value
			}
		}
	}
	return present, nil
}

// PlanGroupSettings returns the sorted changes that give groups the wanted configs, and the causes for
// the groups whose changes Kafka would reject. It changes nothing. earlier are changes that Kafka may
// have already, from which it takes the values before them.
func PlanGroupSettings(ctx context.Context, kafka GroupStore, wanted map[string]map[string]string, earlier []meta.GroupSetting) (changes []meta.GroupSetting, rejected map[string]error, err error) {
	before := map[meta.GroupKey]string{}
	for _, c := range earlier {
		before[c.GroupKey] = c.Before
	}
	rejected = map[string]error{}
	for chunk := range slices.Chunk(slices.Sorted(maps.Keys(wanted)), kafkaadmin.TopicsPerRequest) {
		described, err := kafka.GroupConfigs(ctx, chunk)
		if err != nil {
			return nil, nil, err
		}
		differing, results := make([][]meta.GroupSetting, len(chunk)), make([]error, len(chunk))
		err = source.Overlap(ctx, len(chunk), source.ValidationsAtOnce, func(i int) error {
			group := chunk[i]
			differing[i] = differingSettings(group, wanted[group], described[group], before)
			results[i] = source.Rejection(fmt.Sprintf("describe configs of group %q", group), described[group].Code, nil)
			if results[i] == nil {
				results[i] = SetGroupSettings(ctx, kafka, differing[i], true)
			}
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
		for i, group := range chunk {
			switch err := results[i]; {
			case err == nil:
				changes = append(changes, differing[i]...)
			case kafkaadmin.IsRefusal(err):
				rejected[group] = err
			default:
				return nil, nil, err
			}
		}
	}
	return changes, rejected, nil
}

func differingSettings(group string, wanted map[string]string, at source.TopicConfigs, before map[meta.GroupKey]string) (changes []meta.GroupSetting) {
	for _, key := range slices.Sorted(maps.Keys(wanted)) {
		c := meta.GroupSetting{GroupKey: meta.GroupKey{Group: group, Key: key}, Before: at.Set[key], After: wanted[key]}
		original := at.Set[key]
		if original == "" && c.After != "" {
			original = at.Inherited[key]
		}
		if value, changed := before[c.GroupKey]; changed {
			c.Before, original = value, value
		}
		if c.After != original {
			changes = append(changes, c)
		}
	}
	return changes
}

// RevertSuperseded takes back the earlier changes of each group that has one that next does not
// repeat. Once next has replaced them, an abort would not recognize those values as its own.
func RevertSuperseded(ctx context.Context, kafka GroupStore, earlier, next []meta.GroupSetting) error {
	repeated, superseded := map[meta.GroupSetting]bool{}, map[string]bool{}
	for _, c := range next {
		repeated[c] = true
	}
	for _, c := range earlier {
		superseded[c.Group] = superseded[c.Group] || !repeated[c]
	}
	return RevertGroupSettings(ctx, kafka, slices.DeleteFunc(slices.Clone(earlier), func(c meta.GroupSetting) bool { return !superseded[c.Group] }))
}

// SetGroupSettings makes changes, or only asks whether Kafka would. It removes a config whose new value is empty.
// A group's changes go in one request, because Kafka validates some of them together.
func SetGroupSettings(ctx context.Context, kafka GroupStore, changes []meta.GroupSetting, validateOnly bool) error {
	values := source.ConfigValues{}
	for _, c := range changes {
		if values[c.Group] == nil && len(values) == kafkaadmin.TopicsPerRequest {
			if err := kafka.AlterGroupConfigs(ctx, values, validateOnly); err != nil {
				return err
			}
			values = source.ConfigValues{}
		}
		if values[c.Group] == nil {
			values[c.Group] = map[string]*string{}
		}
		values[c.Group][c.Key] = nil
		if c.After != "" {
			values[c.Group][c.Key] = &c.After
		}
	}
	return kafka.AlterGroupConfigs(ctx, values, validateOnly)
}

// RevertGroupSettings is RevertQuotas for group configs.
func RevertGroupSettings(ctx context.Context, kafka GroupStore, changes []meta.GroupSetting) error {
	present, err := GroupSettings(ctx, kafka, changes)
	if err != nil {
		return err
	}
	var back []meta.GroupSetting
	applied := false
	for _, c := range changes {
		now := present[c.GroupKey]
		isApplied := strings.ReplaceAll(now, " ", "") == strings.ReplaceAll(c.After, " ", "") // Kafka describes lists without spaces
		if isApplied || now == c.Before {
			back = append(back, meta.GroupSetting{GroupKey: c.GroupKey, After: c.Before})
			applied = applied || isApplied
		}
	}
	if err := SetGroupSettings(ctx, kafka, back, false); applied || !kafkaadmin.IsRefusal(err) {
		return err
	}
	return nil
}
