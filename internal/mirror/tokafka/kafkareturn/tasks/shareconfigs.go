package tasks

import (
	"context"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/planrecord"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/mirror/tokafka/kafkaaccess"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// ShareConfigs holds the share.* and streams.* configs of groups, by name. An empty value stands for a removal.
type ShareConfigs map[string]map[string]string

func (c ShareConfigs) add(name string, configs map[string]string) {
	for _, key := range config.MirroredGroupKeys() {
		if configs[key] != "" {
			c.set(meta.GroupKey{Group: name, Key: key}, configs[key])
		}
	}
}

func (c ShareConfigs) set(k meta.GroupKey, value string) {
	if c[k.Group] == nil {
		c[k.Group] = map[string]string{}
	}
	c[k.Group][k.Key] = value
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
// have yet to read. Any other group that Kafka has may be running there, so only its keys count that are in the earlier changes
// or were changed here since the failover.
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
	for _, k := range rec.CurrentStay().GroupConfigs {
		if filter.Group(k.Group) {
			configs.set(k, image.ConfigsOf(meta.Entity{Group: k.Group})[k.Key])
		}
	}
	if len(configs) == 0 {
		return nil, nil
	}
	return configs.servedBy(ctx, kafka)
}

// servedBy leaves out the configs for a type of group that Kafka does not serve.
func (c ShareConfigs) servedBy(ctx context.Context, kafka ShareStore) (ShareConfigs, error) {
	served := ShareConfigs{}
	for _, kind := range []struct {
		prefix   string
		isServed func(context.Context, string) (bool, error)
	}{{"share.", kafka.ServesShareGroups}, {"streams.", kafka.ServesStreamsGroups}} {
		keys := c.withPrefix(kind.prefix)
		if len(keys) == 0 {
			continue
		}
		isServed, err := kind.isServed(ctx, keys[0].Group)
		if err != nil {
			return nil, err
		}
		if !isServed {
			continue
		}
		for _, k := range keys {
			served.set(k, c[k.Group][k.Key])
		}
	}
	return served, nil
}

func (c ShareConfigs) withPrefix(prefix string) (keys []meta.GroupKey) {
	for _, group := range slices.Sorted(maps.Keys(c)) {
		for key := range c[group] {
			if strings.HasPrefix(key, prefix) {
				keys = append(keys, meta.GroupKey{Group: group, Key: key})
			}
		}
	}
	return keys
}

// ShareStore reads and changes the configs of share and streams groups.
type ShareStore interface {
	kafkaaccess.GroupStore
	ServesShareGroups(ctx context.Context, name string) (bool, error)
	ServesStreamsGroups(ctx context.Context, name string) (bool, error)
}
