package arrivals

import (
	"cmp"
	"fmt"
	"strings"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/types"
)

// scope is a mirror's partitions.
type scope struct {
	mirror *meta.MirrorRecord
	topics map[string]bool
	// promotions has an entry for each partition, which is nil while the partition is a mirror.
	promotions map[types.TopicPartition]*meta.PromotionRecord
	// failoverAt and lastContact are the latest of all promotions, or 0.
	failoverAt, lastContact types.Millis
	leaderless              int
}

func scopeOf(image *meta.Image, rec *meta.MirrorRecord) scope {
	sc := scope{mirror: rec, topics: map[string]bool{}, promotions: map[types.TopicPartition]*meta.PromotionRecord{}}
	for t := range image.TopicsByName() {
		for p := range image.PartitionsOf(t.ID) {
			r := p.Record
			ours := r != nil && belongsTo(r, rec.Name)
			if (ours || r != nil && t.Record.Name == coordinator.OffsetsTopic) && control.NeedsLeader(image, r) {
				sc.leaderless++
			}
			if !ours {
				continue
			}
			var promotion *meta.PromotionRecord
			if !r.IsMirror() && len(r.Promotions) > 0 {
				promotion = &r.Promotions[len(r.Promotions)-1]
				sc.failoverAt, sc.lastContact = max(sc.failoverAt, promotion.At), max(sc.lastContact, promotion.SourceSeenAt)
			}
			sc.topics[t.Record.Name], sc.promotions[types.TopicPartition{Topic: t.Record.Name, Partition: p.ID.Number}] = true, promotion
		}
	}
	return sc
}

// belongsTo reports whether a mirror has copied a partition, or a rebuild has taken it from that mirror's archive.
func belongsTo(r *meta.PartitionRecord, mirror string) bool {
	if r.Mirror != nil {
		return r.Mirror.Name == mirror
	}
	return len(r.Promotions) > 0 && r.Promotions[0].Mirror == mirror && strings.HasPrefix(r.Promotions[0].StartID, "archive/")
}

// sourceSeenAt is the time up to which this cluster knows what the source's clients did.
func (sc scope) sourceSeenAt(now types.Millis) types.Millis {
	return cmp.Or(sc.lastContact, sc.failoverAt, now)
}

func (sc scope) unreachable() []string {
	if sc.leaderless == 0 {
		return nil
	}
	return []string{fmt.Sprintf("Partitions without a leader here are left out: %d.", sc.leaderless)}
}

// isReturn reports a producer id with which the mirror's return, or its restore at the source, writes.
func (sc scope) isReturn(id types.ProducerID) bool {
	owns := func(r *meta.Return) bool { return r != nil && writeback.ProducersOf(r.ID).Owns(id) }
	return owns(sc.mirror.Return) || owns(sc.mirror.SourceRestore)
}
