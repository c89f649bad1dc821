package control

import (
	"slices"

	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
)

// HandOver gives a mirror those of the named ACLs, quotas and group configs that were set on this cluster, so that they
// follow its source from then on. An ACL may also be one that a stopped or deleted mirror has copied.
func HandOver(image *meta.Image, mirror string, acls []acl.Binding, entities []meta.Entity, me Me, limits Limits) []meta.Plan {
	var plans []meta.Plan
	for _, b := range acls {
		old, exists := image.ACLs().Entry(b)
		if !exists || old.Record == nil || !IsUnfollowed(image, old.Record.Mirror, mirror) {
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

// IsUnfollowed reports whether an item was made here, or was copied by a mirror that is not the given one and no
// longer runs. owner is the item's mirror.
func IsUnfollowed(image *meta.Image, owner, mirror string) bool {
	e, exists := image.Mirror(owner)
	return owner != mirror && (!exists || e.Record.Want == meta.WantStopped)
}
