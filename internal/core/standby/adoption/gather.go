package adoption

import (
	"cmp"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Report is what one node knows about a producer through one mirror.
type Report struct {
	Mirror     string    `json:"mirror"`
	Generation string    `json:"generation"`
	Instance   *Instance `json:"instance,omitempty"`
	// Final and Reading are as in Evidence.
	Final   bool `json:"final,omitempty"`
	Reading bool `json:"reading,omitempty"`
	// HasEvicted is as in Evidence.
	HasEvicted bool `json:"hasEvicted,omitempty"`
	// Examined counts the promoted partitions that the node leads and has examined.
	Examined int     `json:"examined,omitempty"`
	Traces   []Trace `json:"traces,omitempty"`
}

// Cluster is the state in which reports were collected.
type Cluster struct {
	Image      *meta.Image
	Promotions []Promotion
	Now        types.Millis
	// ProducerExpiration is producer.id.expiration.ms.
	ProducerExpiration types.Millis
}

// partition returns a partition's record, or nil.
func (c Cluster) partition(tp types.TopicPartition) (rec *meta.PartitionRecord) {
	if t, ok := c.Image.TopicByName(tp.Topic); ok {
		rec, _ = c.Image.Partition(t.ID, tp.Partition)
	}
	return rec
}

// mayHaveExpired reports whether the logs may have forgotten a producer that was active at the last contact
// with the source. Half of the expiration leaves room for a commit that was sent well before that.
func (c Cluster) mayHaveExpired(p *Promotion) bool {
	return p.SourceSeenAt >= 0 && c.Now-p.At > c.ProducerExpiration/2
}

// source is one mirror with the reports about it.
type source struct {
	*Promotion
	Report
}

// Gather combines the reports of all nodes, and names the mirror that the producer came through.
// The evidence is nil while that mirror is not promoted. There must be at least one promotion.
func Gather(p Producer, c Cluster, reports []Report) (mirror string, e *Evidence) {
	sources := make([]source, len(c.Promotions))
	for i := range sources {
		sources[i] = merge(&c.Promotions[i], reports)
	}
	from := slices.MaxFunc(sources, func(a, b source) int {
		return cmp.Or(cmp.Compare(a.rank(p), b.rank(p)), cmp.Compare(min(a.Promoted, 1), min(b.Promoted, 1)), cmp.Compare(a.At, b.At))
	})
	origin := from.Promotion.Mirror
	if from.Promoted == 0 {
		return origin.Name, nil
	}
	e = &Evidence{
		Generation: origin.StartID, PromotedAt: from.At, Instance: from.Instance, Final: from.Final, Reading: from.Reading,
		Lossless: from.Lossless(), Consistent: from.Consistent, HasEvicted: from.HasEvicted,
		Unreliable: c.mayHaveExpired(from.Promotion),
	}
	var copies []*Promotion
	for _, s := range sources {
		if s.Promotion.Mirror.SourceClusterID != origin.SourceClusterID {
			// Kafka clusters all count their producer ids from zero.
			e.Unreliable = e.Unreliable || s.Promoted > 0 && s.rank(p) == from.rank(p)
			continue
		}
		copies, e.Siblings = append(copies, s.Promotion), append(e.Siblings, s.Promotion.Mirror.StartID)
		e.add(s, s.Promotion == from.Promotion)
	}
	e.IsUnpromoted = func(tp types.TopicPartition) bool {
		rec := c.partition(tp)
		if rec == nil {
			return slices.ContainsFunc(copies, func(m *Promotion) bool { return m.IsCopying() && m.Selects(tp.Topic) })
		}
		return rec.IsMirror() && slices.ContainsFunc(copies, func(m *Promotion) bool { return IsCopy(m.Mirror, rec) })
	}
	e.IsMirrored = func(tp types.TopicPartition) bool {
		rec := c.partition(tp)
		return PromotedEarlier(c.Image, origin, rec) != nil || slices.ContainsFunc(copies, func(m *Promotion) bool { return IsCopy(m.Mirror, rec) || m.Selects(tp.Topic) })
	}
	return origin.Name, e
}

// add takes the traces in one mirror of the producer's source.
func (e *Evidence) add(s source, isOrigin bool) {
	e.Traces = append(e.Traces, s.Traces...)
	e.Incomplete = e.Incomplete || s.Examined < s.Promoted+s.Earlier || s.Left > 0 && s.Promotion.Mirror.Want == meta.WantStopped
	e.Copying = e.Copying || s.IsCopying()
	if slices.ContainsFunc(s.Traces, func(t Trace) bool { return t.Earlier }) {
		e.Consistent, e.Lossless = false, false
	}
	if !isOrigin && len(s.Traces) > 0 { // two mirrors are not promoted at one point
		e.Consistent, e.Lossless = false, e.Lossless && s.Lossless()
	}
}

func merge(p *Promotion, reports []Report) source {
	s := source{Promotion: p}
	for _, r := range reports {
		if r.Mirror != p.Mirror.Name || r.Generation != p.Mirror.StartID {
			continue
		}
		if r.Instance != nil && (s.Instance == nil || r.Instance.Offset > s.Instance.Offset) {
			s.Instance = r.Instance
		}
		s.Final, s.Reading, s.HasEvicted = s.Final || r.Final, s.Reading || r.Reading, s.HasEvicted || r.HasEvicted
		s.Examined, s.Traces = s.Examined+r.Examined, append(s.Traces, r.Traces...)
	}
	return s
}

// rank orders mirrors by how well their source knows the producer.
func (s source) rank(p Producer) int {
	switch {
	case s.Instance == nil:
		return 0
	case !s.Instance.Knows(p.ProducerID):
		return 1
	}
	return 2
}
