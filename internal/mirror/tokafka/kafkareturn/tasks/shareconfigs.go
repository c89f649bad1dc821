package tasks

import (
	"context"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
	"tidemark/internal/mirror/tokafka/kafkareturn/planrecord"
)

// ShareConfigs holds the share.* configs of groups, by name.
type ShareConfigs map[string]map[string]string

func (c ShareConfigs) add(name string, configs map[string]string) {
	for _, key := range config.ShareGroupKeys() {
		if configs[key] == "" {
			continue
		}
		if c[name] == nil {
			c[name] = map[string]string{}
		}
		c[name][key] = configs[key]
	}
}

// ShareConfigsOf returns the configs that groups have here, without a prefix.
func ShareConfigsOf(image *meta.Image, groups []string, prefix string) ShareConfigs {
	configs := ShareConfigs{}
	for _, name := range groups {
		configs.add(name, image.ConfigsOf(meta.Entity{Group: strings.TrimPrefix(name, prefix)}))
	}
	return configs
}

// ReturnedShareConfigs returns the configs of the moving share groups, and of those in the mirror's filter that
// have yet to read. Any other group that Kafka has may be running there, so only its keys in the earlier changes count.
func ReturnedShareConfigs(
	ctx context.Context, kafka ShareStore, image *meta.Image, rec *meta.MirrorRecord, groups GroupSet,
	earlier []meta.GroupSetting,
) (ShareConfigs, error) {
	filter, err := mirrorconfig.NewFilter(rec)
	if err != nil {
		return nil, err
	}
	configs, changed := ShareConfigsOf(image, groups.Shares, ""), map[meta.GroupKey]bool{}
	for _, c := range earlier {
		changed[c.GroupKey] = true
	}
	for e := range image.EntityConfigs() {
		name := e.ID.Group
		if name == "" || !filter.Group(name) || !localstate.BelongsTo(image, rec, e.Record.Mirror) {
			continue
		}
		wanted := maps.Clone(e.Record.Configs)
		if planrecord.Has(groups.AtKafka, name) {
			maps.DeleteFunc(wanted, func(key, _ string) bool { return !changed[meta.GroupKey{Group: name, Key: key}] })
		}
		configs.add(name, wanted)
	}
	if len(configs) == 0 {
		return nil, nil
	}
	served, err := kafka.ServesShareGroups(ctx, slices.Min(slices.Collect(maps.Keys(configs))))
	if !served {
		return nil, err
	}
	return configs, nil
}

// ShareStore reads and changes the configs of share groups.
type ShareStore interface {
	kafkaaccess.GroupStore
	ServesShareGroups(ctx context.Context, name string) (bool, error)
}
