package reserved

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"tidemark/internal/config"
	"tidemark/internal/core/acl"
	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/follow/inherit"
	"tidemark/internal/mirror/mirrorconfig"
	"tidemark/internal/protocol/wire"
)

// Changes decides which ACLs, quotas and settings may be changed here. Its methods return the Kafka error with which a
// client's change is rejected, or nil. What was set here earlier can always be removed.
type Changes struct {
	// Defaults are the node's settings for mirrors.
	Defaults config.Mirror
	// HasNoACLs and HasNoQuotas report whether a mirror has found that its source gives it none to copy.
	HasNoACLs, HasNoQuotas func(mirror string) bool
}

// belongsAtSource says where to make a change. ownWay, which may be empty, says how to make it here nevertheless.
func belongsAtSource(rec *meta.MirrorRecord, what, action, ownWay string) error {
	text := fmt.Sprintf("%s, because this cluster is a standby. %s at the primary (%s), and mirror %s will copy it. %s",
		what, action, strings.Join(rec.Bootstrap, ","), rec.Name, ownWay)
	return wire.Errorf(wire.ErrPolicyViolation, "%s", strings.TrimSpace(text))
}

// standbyOf returns the mirrors whose source is the primary. It returns none while this cluster is the primary of
// some of a source's topics, because their applications need such changes here.
func standbyOf(image *meta.Image) (mirrors []*meta.MirrorRecord) {
	for e := range image.Mirrors() {
		switch {
		case image.IsBetweenReturns(e.Record),
			e.Record.Want == meta.WantStopped && isPrimaryHere(e.Record) && hasWritableTopic(image, e.ID):
			return nil
		case !isPrimaryHere(e.Record):
			mirrors = append(mirrors, e.Record)
		}
	}
	return mirrors
}

func hasWritableTopic(image *meta.Image, mirror string) bool {
	for t := range image.TopicsByName() {
		if first, _ := image.Partition(t.ID, 0); first != nil && first.Writable && first.Mirror != nil && first.Mirror.Name == mirror {
			return true
		}
	}
	return false
}

// CheckACLs rejects the ACLs that a mirror would copy, and the removal of those that it has copied.
func (c Changes) CheckACLs(image *meta.Image, add, remove []acl.Binding) error {
	for _, rec := range standbyOf(image) {
		settings, _ := mirrorconfig.SettingsOf(c.Defaults, rec.Settings) // invalid ones yield the node's
		if settings.ACLSyncMs < 0 || c.HasNoACLs(rec.Name) {
			continue
		}
		for _, b := range remove {
			if e, exists := image.ACLs().Entry(b); exists && e.Record != nil && e.Record.Mirror == rec.Name {
				return belongsAtSource(rec, fmt.Sprintf("The removal of the ACL %s is rejected", b), "Make this change", "")
			}
		}
		filter, err := mirrorconfig.NewACLFilter(settings.ACLInclude, settings.ACLExclude)
		for _, b := range add {
			if err == nil && filter.Copies(b) && !isOwnResource(image, rec, b) {
				return belongsAtSource(rec, fmt.Sprintf("The ACL %s is not created", b), "Create it",
					"For an ACL of this cluster's own, first add a rule for it to mirror.acl.exclude.")
			}
		}
	}
	return nil
}

// isOwnResource reports whether an ACL concerns only a topic or group that a mirror does not follow.
func isOwnResource(image *meta.Image, rec *meta.MirrorRecord, b acl.Binding) bool {
	if isUnderDrillPrefix(image, b.Name) {
		return true
	}
	filter, err := mirrorconfig.NewFilter(rec)
	if err != nil || b.Pattern != acl.Literal || b.Name == acl.Wildcard {
		return false
	}
	switch b.Resource {
	case acl.Topic:
		t, exists := image.TopicByName(b.Name)
		if exists && t.Record.Internal {
			return false
		}
		return !filter.Topic(b.Name) && !mirrorconfig.IsBrokersOwn(b.Name) || exists && isOwnTopic(image, t)
	case acl.Group:
		return !filter.Group(b.Name)
	}
	return false
}

// isOwnTopic reports whether a topic is writable here, or is a restored copy.
func isOwnTopic(image *meta.Image, t *meta.Topic) bool {
	first, _ := image.Partition(t.ID, 0)
	return first != nil && first.Writable || t.Record.Drill != nil
}

// CheckEntity takes the next quotas of a user or client id, or the next settings of a group.
func (c Changes) CheckEntity(image *meta.Image, entity meta.Entity, next map[string]string) error {
	old, exists := image.EntityConfigEntry(entity)
	isCopy := exists && old.Record != nil && old.Record.Mirror != ""
	if !isCopy && len(newKeys(image.ConfigsOf(entity), next)) == 0 {
		return nil
	}
	for _, rec := range standbyOf(image) {
		filter, err := mirrorconfig.NewFilter(rec)
		switch {
		case entity.Group != "":
			if err == nil && filter.Group(entity.Group) && !isUnderDrillPrefix(image, entity.Group) {
				return belongsAtSource(rec, "The settings of group "+entity.Group+" are not changed", "Make this change",
					"For a group of this cluster's own, first leave it out with `tidemark mirror alter "+rec.Name+" --groups`.")
			}
		case c.HasNoQuotas(rec.Name):
		case isCopy || !hasOwnTopics(image): // quotas have no filter, and those topics have clients of their own
			return belongsAtSource(rec, "The quotas of "+entity.Clients()+" are not changed", "Make this change", "")
		}
	}
	return nil
}

func hasOwnTopics(image *meta.Image) bool {
	for t := range image.TopicsByName() {
		if t.Record.IsProduction() && isOwnTopic(image, t) {
			return true
		}
	}
	return false
}

// CheckBrokerSettings rejects new dynamic values of the settings that a standby inherits.
func (c Changes) CheckBrokerSettings(image *meta.Image, old, next map[string]string) error {
	mirrors := standbyOf(image)
	for _, key := range newKeys(old, next) {
		if len(mirrors) > 0 && inherit.ClassOf(key) == inherit.Inherited {
			return belongsAtSource(mirrors[0], "The setting "+key+" is not changed", "Make this change",
				"For a value of this cluster's own, set it in the nodes' configuration files.")
		}
	}
	return nil
}

// newKeys returns the keys that get a value or another value.
func newKeys(old, next map[string]string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(next)), func(key string) bool {
		value, wasSet := old[key]
		return wasSet && value == next[key]
	})
}
