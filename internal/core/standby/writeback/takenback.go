package writeback

import (
	"slices"

	"tidemark/internal/core/meta"
)

// WrittenBy is Written for a mirror. It adds the topics whose cutover copies a failover has taken back since the newest
// return began. Kafka has their records as it has those of an aborted return, and the next return passes them on as such.
func WrittenBy(rec *meta.MirrorRecord) []meta.ReturnTopic {
	list := slices.Clone(Written(rec.Return))
	for _, c := range rec.CutoverCopies {
		if c.State != meta.CutoverTakenBack || rec.Return != nil && rec.Return.ID != c.NewestReturn {
			continue
		}
		t := c.Plan
		// The topic has Kafka's id and one promotion. It shares no timeline with Kafka's, so it cannot follow that in place.
		t.ID, t.Promotions, t.Recopy = t.KafkaID, 1, true
		list = append(slices.DeleteFunc(list, func(other meta.ReturnTopic) bool { return other.Name == t.Name }), t)
	}
	return list
}
