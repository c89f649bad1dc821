package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/broker/api"
	"tidemark/internal/broker/metadata"
	"tidemark/internal/config"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/protocol/wire"
)

// edit returns configs after the changes, unvalidated.
func (t *Topics) edit(configs map[string]string, changes []api.ConfigChange, replace bool) (map[string]string, error) {
	next := map[string]string{}
	if !replace {
		maps.Copy(next, configs)
	}
	for _, c := range changes {
		switch inherited, isList := t.o.Config.BrokerList(c.Name); {
		case c.Op == api.ConfigDelete || c.Value == nil:
			delete(next, c.Name)
		case c.Op == api.ConfigSet:
			next[c.Name] = config.Usable(c.Name, *c.Value)
		case isList:
			next[c.Name] = config.EditList(cmp.Or(next[c.Name], inherited), *c.Value, c.Op == api.ConfigAppend)
		default:
			return nil, wire.Errorf(wire.ErrInvalidConfig, "Config %s is not a list: nothing can be appended or subtracted.", c.Name)
		}
	}
	return next, nil
}

func (t *Topics) commit(ctx context.Context, s Subject, validateOnly bool, build func(*meta.Image) ([]meta.Plan, error)) error {
	if validateOnly {
		_, err := build(t.session.Image())
		return KafkaError(err)
	}
	return t.o.Gate.commit(ctx, t.session, s, build)
}

// alterBroker changes the dynamic configs of this broker, or with no name those of all.
func (t *Topics) alterBroker(ctx context.Context, name string, changes []api.ConfigChange, replace, validateOnly bool) error {
	id := types.NoBroker
	if name != "" {
		id = t.o.Config.NodeID
	}
	isDefault := func(c api.ConfigChange) bool { return config.TopicKeyOf(c.Name) != "" }
	subject := Subject{IsLocal: !replace && !slices.ContainsFunc(changes, isDefault)}
	return t.commit(ctx, subject, validateOnly, func(i *meta.Image) ([]meta.Plan, error) {
		next, err := t.edit(metadata.BrokerConfigs(i, id), changes, replace)
		if err != nil {
			return nil, err
		}
		if err := checkBroker(i, id, next); err != nil {
			return nil, err
		}
		if err := t.o.Reserved.CheckBrokerSettings(i, metadata.BrokerConfigs(i, id), next); err != nil {
			return nil, err
		}
		p, err := control.AlterBrokerConfigs(i, id, next, t.session.Me())
		if err != nil {
			return nil, err
		}
		old, inForce := metadata.BrokerConfigs(i, id), t.o.Config.Topic(nil)
		changed := changedRetention(types.TopicID{}, inForce, t.o.Config.Topic(retentionDefaults(old, next)))
		changed.Defaults = changedDefaults(old, next)
		record, err := control.RecordChanges(i, changed, t.session.Me())
		return append(record, p), err
	})
}

// changedDefaults returns the broker configs with a new value that are defaults of topics.
func changedDefaults(old, next map[string]string) (keys []string) {
	for _, key := range slices.Sorted(maps.Keys(next)) {
		if next[key] != old[key] && config.TopicKeyOf(key) != "" {
			keys = append(keys, key)
		}
	}
	return keys
}

func checkBroker(image *meta.Image, id types.BrokerID, next map[string]string) error {
	if err := config.ValidateDynamic(next); err != nil {
		return wire.Errorf(wire.ErrInvalidRequest, "%s", strings.ReplaceAll(err.Error(), config.ErrDynamicConfig.Error()+": ", ""))
	}
	for _, name := range slices.Sorted(maps.Keys(next)) {
		if id != types.NoBroker && (name == "min.insync.replicas" || name == "unclean.leader.election.enable") {
			return wire.Errorf(wire.ErrInvalidConfig, "%s applies to the whole cluster: set it with --entity-default.", name)
		}
	}
	// A mirrored topic would inherit the new policy, and be compacted, until its next config sync.
	const policy = "log.cleanup.policy"
	if next[policy] != metadata.BrokerConfigs(image, id)[policy] {
		for p := range image.Partitions() {
			if p.Record != nil && p.Record.IsMirror() {
				return wire.Errorf(wire.ErrPolicyViolation, "%s cannot change while mirror %q copies topics: set cleanup.policy on your own topics.", policy, p.Record.Mirror.Name)
			}
		}
	}
	return nil
}

// AlterQuotas implements api.Quotas. A mirror does not maintain an entity that was set here.
func (t *Topics) AlterQuotas(ctx context.Context, e meta.Entity, changes []api.ConfigChange, validateOnly bool) error {
	return t.alterEntity(ctx, e, changes, false, validateOnly)
}

func (t *Topics) alterEntity(ctx context.Context, e meta.Entity, changes []api.ConfigChange, replace, validateOnly bool) error {
	return t.commit(ctx, Subject{Group: e.Group}, validateOnly, func(i *meta.Image) ([]meta.Plan, error) {
		next, err := t.edit(i.ConfigsOf(e), changes, replace)
		if err != nil {
			return nil, err
		}
		if e.Group != "" {
			if err := t.o.Config.ValidateGroup(next); err != nil {
				return nil, wire.Errorf(wire.ErrInvalidConfig, "%v", err)
			}
		}
		if err := t.o.Reserved.CheckEntity(i, e, next); err != nil {
			return nil, err
		}
		changed := meta.Stay{Quotas: changedQuotas(e, changes), GroupConfigs: changedGroupConfigs(e, changes, i.ConfigsOf(e), next)}
		record, err := control.RecordChanges(i, changed, t.session.Me())
		return append(record, control.SetEntityConfigs(i, e, meta.EntityConfigRecord{Configs: next}, t.session.Me())), err
	})
}

// changedGroupConfigs returns the mirrored group configs that a request names or removes.
func changedGroupConfigs(e meta.Entity, changes []api.ConfigChange, old, next map[string]string) (keys []meta.GroupKey) {
	if e.Group == "" {
		return nil
	}
	for _, key := range config.MirroredGroupKeys() {
		isNamed := slices.ContainsFunc(changes, func(c api.ConfigChange) bool { return c.Name == key })
		if isNamed || old[key] != next[key] {
			keys = append(keys, meta.GroupKey{Group: e.Group, Key: key})
		}
	}
	return keys
}

// changedQuotas returns the quotas that a request for an entity sets or removes.
func changedQuotas(e meta.Entity, changes []api.ConfigChange) (keys []meta.QuotaKey) {
	if e.Group != "" {
		return nil
	}
	for _, c := range changes {
		if c.Name != meta.MutationQuota { // it has no effect here, so a return has no change to carry
			keys = append(keys, meta.QuotaKey{User: e.User, Client: e.Client, Key: c.Name})
		}
	}
	return keys
}

// retentionDefaults returns the changed defaults of the retention as topic settings. A removed one counts as unlimited.
func retentionDefaults(old, next map[string]string) map[string]string {
	values := map[string]string{}
	for _, key := range []string{"log.retention.ms", "log.retention.bytes"} {
		if old[key] != next[key] {
			values[config.TopicKeyOf(key)] = cmp.Or(next[key], "-1")
		}
	}
	return values
}

// changedRetention returns the change to record if a topic's retention is lowered or raised.
func changedRetention(id types.TopicID, old, next config.Topic) (changed meta.Stay) {
	if keepsLess(next, old) {
		changed.Shortened = []types.TopicID{id}
	}
	if keepsLess(old, next) {
		changed.Lengthened = []types.TopicID{id}
	}
	return changed
}

// keepsLess reports whether retention deletes records sooner with one topic's settings than with another's.
func keepsLess(a, b config.Topic) bool {
	isLower := func(x, y int64) bool { return x >= 0 && (y < 0 || x < y) }
	return a.Delete && (!b.Delete || isLower(int64(a.RetentionMs), int64(b.RetentionMs)) || isLower(a.RetentionBytes, b.RetentionBytes))
}
