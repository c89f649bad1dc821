package arrivals

import (
	"cmp"
	"fmt"
	"strings"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/adoption"
	"tidemark/internal/core/standby/writeback"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/status"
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
	// ownProducers is the range of the producer ids that this cluster assigns.
	ownProducers writeback.Producers
}

func scopeOf(image *meta.Image, rec *meta.MirrorRecord) scope {
	sc := scope{mirror: rec, topics: map[string]bool{}, promotions: map[types.TopicPartition]*meta.PromotionRecord{}}
	if ids, ok := image.ProducerIDs(); ok && ids.Record != nil {
		sc.ownProducers = writeback.Producers(ids.Record.High) << 32
	}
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

// isEarlierReturn reports a producer of a return or a restore that the mirror's record no longer names. Kafka assigns
// no id as high as theirs, but Tidemark may. So the source must be one that a return has gone to, the id must not be
// this cluster's, and the producer must have been silent since the newest such operation began.
func (sc scope) isEarlierReturn(p txn.Producer) bool {
	if sc.mirror.Return == nil || !writeback.IsStandIn(p.ID) || writeback.RangeOf(p.ID) == sc.ownProducers {
		return false
	}
	newest := sc.mirror.Return.StartedAt
	if restore := sc.mirror.SourceRestore; restore != nil {
		newest = max(newest, restore.StartedAt)
	}
	return p.LastTimestamp <= newest
}

// sessionGrace covers the default session.timeout.ms of 45 seconds, for which a source lists a member that has vanished.
const sessionGrace = types.Millis(60_000)

// mayListFormerMembers reports whether the members that the source lists for a group probably no longer exist: a
// switchover or the route hook has only just moved the clients.
func (sc scope) mayListFormerMembers(g status.GroupArrival, now types.Millis) bool {
	if r := sc.mirror.Route; r != nil && r.Target == meta.RouteStandby && r.State == meta.RouteDone {
		return now-r.At < sessionGrace // the hook has closed their connections
	}
	isSwitchedOver := (&adoption.Promotion{Mirror: sc.mirror}).Lossless()
	return isSwitchedOver && g.MembersHere && now-sc.failoverAt < sessionGrace
}
