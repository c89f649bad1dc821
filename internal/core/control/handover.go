package control

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
)

// HandOver gives a mirror those of the named ACLs, quotas and group configs that were set on this cluster, so that they
// follow its source from then on.
func HandOver(image *meta.Image, mirror string, acls []acl.Binding, entities []meta.Entity, me Me, limits Limits) []meta.Plan {
	var plans []meta.Plan
	for _, b := range acls {
		old, exists := image.ACLs().Entry(b)
		if !exists || old.Record == nil || old.Record.Mirror != "" {
			continue
		}
		key := image.Keys().ACL(b)
		plans = append(plans, checked(meta.Plan{
			Why:  "hand over ACL " + b.ID(),
			If:   []meta.Compare{me.compare(image), meta.ModRevisionIs(key, old.ModRevision)},
			Then: []meta.Op{meta.Put(key, meta.NewACLRecord(b, mirror).Encode())},
		}))
	}
	for e := range image.EntityConfigs() {
		if e.Record.Mirror == "" && slices.Contains(entities, e.ID) {
			plans = append(plans, SetEntityConfigs(image, e.ID, meta.EntityConfigRecord{Configs: e.Record.Configs, Mirror: mirror}, me))
		}
	}
	return Split(plans, limits)
}
