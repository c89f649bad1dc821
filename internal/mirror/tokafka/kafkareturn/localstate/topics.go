package localstate

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/mirrorconfig"
)

// CheckFollows fails if the mirror's source is no longer the primary.
func CheckFollows(image *meta.Image, name string, topics []meta.ReturnTopic, replace bool) error {
	e, ok := image.Mirror(name)
	if !ok || e.Record.Want != meta.WantRunning && e.Record.Want != meta.WantPaused || e.Record.SourceClusterID == "" {
		return fmt.Errorf("mirror %s has been failed over or never started", name)
	}
	for _, t := range topics {
		if _, here := image.TopicByName(t.Name); replace && here && !IsReadOnlyCopy(image, name, t.Name) {
			return fmt.Errorf("topic %s here is writable or is not a copy of mirror %s", t.Name, name)
		}
	}
	return nil
}

// IsReadOnlyCopy reports whether a mirror is copying every partition of a local topic.
func IsReadOnlyCopy(image *meta.Image, mirror, topic string) bool {
	t, ok := image.TopicByName(topic)
	if !ok {
		return false
	}
	for p := range image.PartitionsOf(t.ID) {
		if p.Record == nil || !p.Record.IsMirror() {
			return false
		}
	}
	return host.IsMirrored(image, mirror, topic)
}

// Returnable lists the writable topics in a mirror's filter, and the writable ones outside it.
func Returnable(image *meta.Image, rec *meta.MirrorRecord) (topics, skipped []string, err error) {
	filter, err := mirrorconfig.NewFilter(rec)
	if err != nil {
		return nil, nil, err
	}
	for t := range image.TopicsByName() {
		writable, all := false, true
		for p := range image.PartitionsOf(t.ID) {
			own := p.Record != nil && p.Record.Writable
			writable, all = writable || own, all && own && (p.Record.Mirror == nil || p.Record.Mirror.Name == rec.Name || !hasMirror(image, p.Record.Mirror.Name))
		}
		switch name := t.Record.Name; {
		case !writable || t.Record.Internal || t.Record.Drill != nil:
		case all && filter.Topic(name):
			topics = append(topics, name)
		default:
			skipped = append(skipped, name)
		}
	}
	slices.Sort(topics)
	return topics, skipped, nil
}

// SplitForeign divides topics into those that belong to no other mirror, and the rest.
func SplitForeign(image *meta.Image, rec *meta.MirrorRecord, topics []string) (own, foreign []string) {
	for _, name := range topics {
		t, _ := image.TopicByName(name)
		first, _ := image.Partition(t.ID, 0)
		if first != nil && first.Mirror != nil && !BelongsTo(image, rec, first.Mirror.Name) {
			foreign = append(foreign, name)
		} else {
			own = append(own, name)
		}
	}
	return own, foreign
}

// KeyPartitions counts the partitions that a topic had at Kafka when its tails began. Those that were added after the failover
// have had no promotion. Those that Kafka added while an older partition lagged do not count either.
func KeyPartitions(image *meta.Image, topic types.TopicID) (count int32) {
	completeAt := types.Millis(math.MaxInt64)
	for p := range image.PartitionsOf(topic) {
		made := p.Record.LastPromotion()
		if made == nil {
			continue
		}
		if m := p.Record.Mirror; m != nil && m.AddedAt > completeAt {
			break
		}
		count++
		completeAt = min(completeAt, made.At-cmp.Or(made.MissingMs, made.At)) // without a bound, the tail can be of any age
	}
	return count
}

func hasMirror(image *meta.Image, name string) bool {
	_, ok := image.Mirror(name)
	return ok
}

// AnyWritable reports whether one of a return's topics takes writes here.
func AnyWritable(image *meta.Image, ret *meta.Return) bool {
	return slices.ContainsFunc(ret.Topics, func(t meta.ReturnTopic) bool {
		for p := range image.PartitionsOf(t.ID) {
			if p.Record != nil && p.Record.Writable {
				return true
			}
		}
		return false
	})
}

// IsSameTopic reports whether a local topic, which may have been deleted, is a copy of the source's.
func IsSameTopic(image *meta.Image, local, atSource types.TopicID) bool {
	_, exists := image.Topic(local)
	return local == atSource || exists && host.IsSourceOfAll(image, local, atSource)
}

// BelongsTo reports whether an ACL or a config was set here or copied by the given mirror.
func BelongsTo(image *meta.Image, rec *meta.MirrorRecord, copiedBy string) bool {
	return copiedBy == "" || copiedBy == rec.Name || !hasMirror(image, copiedBy)
}

// IsOrphaned reports whether the source has deleted a mirrored topic.
func IsOrphaned(image *meta.Image, id types.TopicID) bool {
	rec, _ := image.Partition(id, 0)
	return sourceloss.IsOrphan(rec)
}
