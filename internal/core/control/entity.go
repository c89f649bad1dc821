package control

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
)

// SetEntityConfigs replaces a group's configs or an entity's quotas; a record without
// configs deletes them. The caller validates them.
func SetEntityConfigs(image *meta.Image, e meta.Entity, record meta.EntityConfigRecord, me Me) meta.Plan {
	key, revision := image.Keys().EntityConfig(e), meta.Revision(0)
	if old, ok := image.EntityConfigEntry(e); ok {
		revision = old.ModRevision
	}
	op := meta.Delete(key)
	if len(record.Configs) > 0 {
		op = meta.Put(key, record.Encode())
	}
	return meta.Plan{Why: "alter quotas or group configs", If: []meta.Compare{me.compare(image), meta.ModRevisionIs(key, revision)}, Then: []meta.Op{op}}
}

// MirrorQuotas makes a mirror's quotas equal to those of its source. Entities
// that were set here, or by another mirror, are left alone.
func MirrorQuotas(image *meta.Image, mirror string, source map[meta.Entity]map[string]string, me Me, limits Limits) []meta.Plan {
	next := map[meta.Entity]map[string]string{}
	for old := range image.EntityConfigs() {
		if old.ID.Group == "" {
			next[old.ID] = nil
		}
	}
	maps.Copy(next, source)
	return MirrorEntityConfigs(image, mirror, next, me, limits)
}

// MirrorEntityConfigs gives entities the configs that they have at a mirror's source, which may
// be none. Entities that were set here, or by another mirror, are left alone. So are those whose removal here waits for a
// return.
func MirrorEntityConfigs(image *meta.Image, mirror string, source map[meta.Entity]map[string]string, me Me, limits Limits) []meta.Plan {
	var plans []meta.Plan
	unreturned, isChanged := image.UnreturnedChanges(mirror), map[meta.Entity]bool{}
	for _, k := range unreturned.Quotas {
		isChanged[meta.Entity{User: k.User, Client: k.Client}] = true
	}
	for _, k := range unreturned.GroupConfigs {
		isChanged[meta.Entity{Group: k.Group}] = true
	}
	for e, configs := range source {
		old, exists := image.EntityConfigEntry(e)
		isMaintained := !exists && !isChanged[e] || exists && old.Record != nil && old.Record.Mirror == mirror
		if isMaintained && !maps.Equal(image.ConfigsOf(e), configs) {
			plans = append(plans, SetEntityConfigs(image, e, meta.EntityConfigRecord{Configs: configs, Mirror: mirror}, me))
		}
	}
	slices.SortFunc(plans, func(a, b meta.Plan) int { return cmp.Compare(a.Then[0].Key, b.Then[0].Key) })
	return Split(plans, limits)
}

func disownQuotas(image *meta.Image, mirror string, me Me, limits Limits) []meta.Plan {
	var plans []meta.Plan
	for e := range image.EntityConfigs() {
		if e.Record.Mirror == mirror {
			plans = append(plans, SetEntityConfigs(image, e.ID, meta.EntityConfigRecord{Configs: e.Record.Configs}, me))
		}
	}
	return Split(plans, limits)
}
