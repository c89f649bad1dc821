package adoption

import (
	"tidemark/internal/core/meta"
	coremirror "tidemark/internal/core/mirror"
	"tidemark/internal/core/types"
)

// Promotion is how far the present generation of a mirror has been promoted.
type Promotion struct {
	Mirror *meta.MirrorRecord
	// Promoted and Left count its partitions.
	Promoted, Left int
	// Earlier counts the partitions for which PromotedEarlier holds.
	Earlier int
	// Selects reports whether the mirror is meant to copy a topic.
	Selects func(topic string) bool
	// At is the time of the first promotion, and SourceSeenAt that of the last contact before any.
	At, SourceSeenAt types.Millis
	// Consistent is set if one consistent failover made all promotions.
	Consistent bool
}

// Lossless reports whether a switchover promoted the mirror.
func (p *Promotion) Lossless() bool {
	return p.Mirror.SwitchedOver != "" && p.Mirror.SwitchedOver == p.Mirror.StartID
}

// IsCopying reports whether the mirror can copy more. One that has not been stopped also finds new topics.
func (p *Promotion) IsCopying() bool { return p.Left > 0 || p.Mirror.Want != meta.WantStopped }

// RecordsSwitchover reports whether a switchover that stops the mirror now may set its SwitchedOver:
// no failover, which can lose records, has promoted any of it.
func RecordsSwitchover(image *meta.Image, mirror *meta.MirrorRecord) bool {
	for e := range image.Partitions() {
		if PromotionIn(mirror, e.Record) != nil {
			return false
		}
	}
	return mirror.Want != meta.WantStopped
}

// PromotionIn returns a partition's promotion in the present generation of the mirror, or nil.
func PromotionIn(mirror *meta.MirrorRecord, rec *meta.PartitionRecord) *meta.PromotionRecord {
	if rec == nil || rec.IsMirror() || len(rec.Promotions) == 0 {
		return nil
	}
	if last := &rec.Promotions[len(rec.Promotions)-1]; last.Mirror == mirror.Name && last.StartID == mirror.StartID {
		return last
	}
	return nil
}

// PromotedEarlier returns the promotion of a partition that came from the mirror's source through a generation or
// a mirror that no longer exists, or nil. A failback that rejects a partition leaves it so.
func PromotedEarlier(image *meta.Image, mirror *meta.MirrorRecord, rec *meta.PartitionRecord) *meta.PromotionRecord {
	if rec == nil || rec.IsMirror() || len(rec.Promotions) == 0 {
		return nil
	}
	last := &rec.Promotions[len(rec.Promotions)-1]
	if _, _, isDrill := coremirror.ForkedBy(*last); isDrill {
		return nil
	}
	if m, ok := image.Mirror(last.Mirror); last.SourceClusterID != mirror.SourceClusterID || ok && m.Record.StartID == last.StartID {
		return nil
	}
	return last
}

// IsCopy reports whether the mirror copies a partition, or did until a promotion in its present generation.
func IsCopy(mirror *meta.MirrorRecord, rec *meta.PartitionRecord) bool {
	return rec != nil && rec.IsMirror() && rec.Mirror.Name == mirror.Name || PromotionIn(mirror, rec) != nil
}

// Promotions returns the state of every mirror that has partitions, in order of name.
// filter returns a mirror's Selects.
func Promotions(image *meta.Image, filter func(*meta.MirrorRecord) func(topic string) bool) []Promotion {
	var all []Promotion
	for m := range image.Mirrors() {
		p := Promotion{Mirror: m.Record, Selects: filter(m.Record), Consistent: true, SourceSeenAt: types.NoTimestamp}
		for e := range image.Partitions() {
			if made := PromotionIn(m.Record, e.Record); made != nil {
				p.add(made)
				p.Consistent = p.Consistent && made.Consistent && isInCut(m.Record.Cut, e.ID)
			} else if IsCopy(m.Record, e.Record) {
				p.Left++
			} else if PromotedEarlier(image, m.Record, e.Record) != nil {
				p.Earlier++
			}
		}
		if p.Promoted+p.Left > 0 {
			all = append(all, p)
		}
	}
	return all
}

func (p *Promotion) add(made *meta.PromotionRecord) {
	if p.Promoted++; p.Promoted == 1 || made.At < p.At {
		p.At = made.At
	}
	p.SourceSeenAt = max(p.SourceSeenAt, made.SourceSeenAt)
}

// isInCut reports whether a mirror's latest consistent point includes a partition.
func isInCut(cut *meta.ConsistentCut, id meta.PartitionID) bool {
	if cut == nil {
		return false
	}
	offsets := cut.Offsets[id.Topic.String()]
	return int(id.Number) < len(offsets) && offsets[id.Number] >= 0
}

// IsForeign reports whether a producer id is outside this cluster's present range (R30).
func IsForeign(image *meta.Image, id types.ProducerID) bool {
	own, ok := image.ProducerIDs()
	return id >= 0 && (!ok || own.Record == nil || uint32(id>>32) != own.Record.High)
}
