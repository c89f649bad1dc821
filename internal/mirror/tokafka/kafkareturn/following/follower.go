package following

import (
	"crypto/sha256"
	"fmt"
	"hash"
	"maps"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/sourceloss"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/localstate"
)

// A follower copies mirrored topics, which change without a client's request and are not recorded in a stay.

// Followable lists the topics that a follower must have, sorted. A promoted copy of a deleted topic stays here, as in any return.
func Followable(image *meta.Image, rec *meta.MirrorRecord) []string {
	topics, _, _ := localstate.Returnable(image, rec) // the mirror has parsed the same filter
	for t := range image.TopicsByName() {
		if t.Record.IsProduction() && localstate.IsReadOnlyCopy(image, rec.Name, t.Record.Name) {
			topics = append(topics, t.Record.Name)
		}
	}
	slices.Sort(topics)
	return slices.DeleteFunc(topics, func(name string) bool { return sourceloss.WasKeptTopic(image, rec, name) })
}

// logsBasis changes whenever a partition loses or gains records in a way that leader epochs do not show, so that a follower's
// copy may no longer be a prefix of its log. The promotion that ends the mirroring is no such change (R40).
func logsBasis(image *meta.Image, topic *meta.Topic, rec *meta.PartitionRecord) string {
	if rec == nil || rec.Mirror == nil {
		return ""
	}
	timelines, promotions := rec.Timelines, len(rec.Promotions)
	if !rec.IsMirror() && promotions > 0 {
		timelines, promotions = timelines[:len(timelines)-1], promotions-1
	}
	if first, _ := image.Partition(topic.ID, 0); len(timelines) == 0 && first != nil && len(first.Timelines) > 0 {
		timelines = first.Timelines[:1] // a new partition gets its topic's root once the source has a leader for it
	}
	h := sha256.New()
	fmt.Fprintln(h, topic.CreateRevision, rec.Mirror.Rewrites, promotions, timelines)
	return digest(h)
}

// isRewritten reports whether a follower's topic must be copied afresh.
func isRewritten(image *meta.Image, local *meta.Topic, t *meta.ReturnTopic) bool {
	for n, p := range t.Partitions {
		if rec, _ := image.Partition(t.ID, int32(n)); rec != nil && logsBasis(image, local, rec) != p.Logs {
			return true
		}
	}
	return false
}

// stampLogs records the state of a topic's logs. An amendment stores it only for new partitions.
func stampLogs(image *meta.Image, local *meta.Topic, t *meta.ReturnTopic) {
	for n := range t.Partitions {
		rec, _ := image.Partition(t.ID, int32(n))
		t.Partitions[n].Logs = logsBasis(image, local, rec)
	}
}

// addSourceSettings adds what a topic has only at the source, and the defaults that it inherits from there.
func addSourceSettings(h hash.Hash, image *meta.Image, t *meta.TopicRecord) {
	fmt.Fprintln(h, t.Original, t.SourceRetention)
	if all, exists := image.BrokerConfig(types.NoBroker); exists && all.Record != nil && all.Record.Inherited != nil {
		fmt.Fprintln(h, all.Record.Inherited.Configs)
	}
}

// addAccess adds all ACLs, and the settings of users, clients and groups.
func addAccess(h hash.Hash, image *meta.Image) {
	for e := range image.ACLs().All() {
		fmt.Fprintf(h, "%#v\n", e.Record.Binding())
	}
	for e := range image.EntityConfigs() {
		for _, key := range slices.Sorted(maps.Keys(e.Record.Configs)) {
			fmt.Fprintf(h, "%v %q %q\n", e.ID, key, e.Record.Configs[key])
		}
	}
}
