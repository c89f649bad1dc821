package restore

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/catalog"
)

// restoreMetadata adds the mirrors, inherited broker settings, ACLs, quotas and group settings before the first
// topic appears. It removes and replaces nothing.
func (r *rebuild) restoreMetadata(ctx context.Context) error {
	if r.hasBegun(r.d.Node.Image()) {
		return nil // the operator may have changed them since
	}
	for _, step := range []func(*meta.Image) ([]meta.Plan, error){r.addMirrors, r.inheritDefaults, r.addACLs, r.addEntities} {
		if err := r.d.Commit(ctx, step); err != nil {
			return fmt.Errorf("cannot restore the mirrors, ACLs and quotas: %w", err)
		}
	}
	return nil
}

// hasBegun reports whether a topic has been rebuilt from this archive.
func (r *rebuild) hasBegun(image *meta.Image) bool {
	for t := range image.Topics() {
		if _, rebuilt := r.rebuiltTo(image, t.ID); rebuilt {
			return true
		}
	}
	return false
}

// rebuiltFrom returns the archive from which topics have been rebuilt, if there is exactly one.
func rebuiltFrom(image *meta.Image) (only string) {
	for t := range image.Topics() {
		id, _ := originOf(image, t.ID)
		if id != "" && only != "" && id != only {
			return ""
		}
		only = cmp.Or(only, id)
	}
	return only
}

func entityOf(c catalog.EntityConfig) meta.Entity {
	return meta.Entity{Group: c.Group, User: meta.Selector(c.User), Client: meta.Selector(c.Client)}
}

// addMirrors creates each mirror as it is after a failover, so that `mirror return` works.
func (r *rebuild) addMirrors(image *meta.Image) (plans []meta.Plan, err error) {
	for _, m := range r.point.Cluster.Mirrors {
		if _, exists := image.Mirror(m.Name); exists {
			continue
		}
		plan, err := control.CreateMirror(image, meta.MirrorRecord{
			Name: m.Name, Bootstrap: m.Bootstrap, Topics: m.Topics, Exclude: m.Exclude, Groups: m.Groups, SourceClusterID: m.SourceClusterID,
			Want: meta.WantStopped, StartID: r.d.IDs.Fresh(), CreatedAt: r.d.Node.Now(),
		}, r.d.Node.Me())
		if err != nil {
			return nil, err
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

func (r *rebuild) addACLs(image *meta.Image) (plans []meta.Plan, err error) {
	byMirror := map[string][]acl.Binding{}
	for _, a := range r.point.Cluster.ACLs {
		byMirror[a.Mirror] = append(byMirror[a.Mirror], a.Binding)
	}
	for _, mirror := range slices.Sorted(maps.Keys(byMirror)) {
		some, err := control.ChangeACLs(image, control.ACLChange{Add: byMirror[mirror], Mirror: mirror}, r.d.Node.Me(), r.d.Node.Limits())
		if err != nil {
			return nil, err
		}
		plans = append(plans, some...)
	}
	return plans, nil
}

func (r *rebuild) addEntities(image *meta.Image) (plans []meta.Plan, err error) {
	for _, c := range r.point.Cluster.Entities {
		entity := entityOf(c)
		if _, exists := image.EntityConfigEntry(entity); !exists && len(c.Configs) > 0 {
			plans = append(plans, control.SetEntityConfigs(image, entity, meta.EntityConfigRecord{Configs: c.Configs, Mirror: c.Mirror}, r.d.Node.Me()))
		}
	}
	return control.Split(plans, r.d.Node.Limits()), nil
}

// rememberRetention notes the limits that are turned off, so that Rebuilt finds those topics.
func (r *rebuild) rememberRetention(image *meta.Image) (plans []meta.Plan, err error) {
	for _, archived := range slices.Concat(r.fresh, r.unfinished, r.earlier) {
		t, exists := image.TopicByName(archived.Name)
		if !exists || t.Record.Drill == nil && !r.RestoreRetention {
			continue
		}
		var limits map[string]string
		if c := r.d.Config.Topic(archived.Configs); c.Delete && !r.RestoreRetention {
			limits = map[string]string{"retention.ms": fmt.Sprint(int64(c.RetentionMs)), "retention.bytes": fmt.Sprint(c.RetentionBytes)}
		}
		some, err := control.SetSourceRetention(image, t, limits, r.d.Node.Me())
		if err != nil {
			return nil, err
		}
		plans = append(plans, some...)
	}
	return control.Split(plans, r.d.Node.Limits()), nil
}

// Rebuilt counts the topics that came from an archive, and names those whose retention limits are still turned off.
func Rebuilt(image *meta.Image) (topics int, withoutRetention []string) {
	for t := range image.TopicsByName() {
		if id, _ := originOf(image, t.ID); id == "" {
			continue
		}
		topics++
		isOff := func(key string) bool {
			limit, remembered := t.Record.SourceRetention[key]
			return remembered && limit != "-1" && t.Record.Configs[key] == "-1"
		}
		if isOff("retention.ms") || isOff("retention.bytes") {
			withoutRetention = append(withoutRetention, t.Record.Name)
		}
	}
	return topics, withoutRetention
}

// finishTopics takes the topics out of the rebuild's drill record, which the controller deletes once it is empty.
func (r *rebuild) finishTopics(image *meta.Image) (plans []meta.Plan, err error) {
	for _, archived := range slices.Concat(r.fresh, r.unfinished, r.earlier) {
		t, exists := image.TopicByName(archived.Name)
		if !exists {
			continue
		}
		configs := maps.Clone(t.Record.Configs)
		if r.RestoreRetention {
			configs = withRetention(configs, archived.Configs)
		}
		_, rebuilt := r.rebuiltTo(image, t.ID)
		if rebuilt && (t.Record.Drill != nil || !maps.Equal(configs, t.Record.Configs)) {
			plans = append(plans, control.DetachTopic(image, t, configs, r.d.Node.Me()))
		}
	}
	return control.Split(plans, r.d.Node.Limits()), nil
}

// withRetention returns a topic's configs with the archived limits in place of those that are still off.
func withRetention(present, archived map[string]string) map[string]string {
	configs := maps.Clone(present)
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		switch value, set := archived[key]; {
		case configs[key] != "-1":
		case set:
			configs[key] = value
		default:
			delete(configs, key)
		}
	}
	return configs
}
