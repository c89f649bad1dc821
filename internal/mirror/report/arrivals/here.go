package arrivals

import (
	"context"
	"fmt"
	"slices"

	"tidemark/internal/broker/clients"
	"tidemark/internal/core/errcode"
	"tidemark/internal/core/group"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/txn"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
)

const (
	// writesMax bounds the pairs of producer and topic that a node reports.
	writesMax = 20_000
	// promotionMs covers the abort markers that a promotion writes.
	promotionMs = 5000
)

// seen is what one node or the source knows.
type seen struct {
	Groups     []status.GroupArrival
	Writes     []write
	Connected  []clients.Client
	Incomplete []string
}

// write holds the timestamps of a producer's latest records in a topic.
type write struct {
	Producer types.ProducerID
	Topic    string
	// Before and After were written at the source, before and after the failover.
	Before, After, Here types.Millis
}

func (s *seen) add(o seen) {
	s.Groups, s.Writes = append(s.Groups, o.Groups...), append(s.Writes, o.Writes...)
	s.Connected, s.Incomplete = append(s.Connected, o.Connected...), append(s.Incomplete, o.Incomplete...)
}

func (s *seen) lacks(format string, args ...any) {
	s.Incomplete = append(s.Incomplete, fmt.Sprintf(format, args...))
}

func (s *Service) serve(ctx context.Context, p peer.Header, since peer.Since) (seen, error) {
	image := s.d.Node.Image()
	e, ok := image.Mirror(p.Mirror)
	if !ok {
		return seen{}, fmt.Errorf("%w: %s", status.ErrUnknownMirror, p.Mirror)
	}
	sc, here := scopeOf(image, e.Record), seen{}
	s.addGroups(ctx, sc, &here)
	s.addWrites(image, sc, types.Millis(since), &here)
	here.Connected = slices.DeleteFunc(s.d.Clients.Connected(), func(c clients.Client) bool {
		return !c.MayUse(func(topic string) bool { return sc.topics[topic] })
	})
	return here, nil
}

func (s *Service) addGroups(ctx context.Context, sc scope, here *seen) {
	listed, code := s.d.Groups.List(ctx, nil, nil)
	for _, l := range listed {
		offsets, failed := s.d.Groups.Offsets(ctx, l.Group)
		if failed != errcode.None {
			code = failed
		}
		if g, ok := sc.groupOf(l, offsets); ok {
			here.Groups = append(here.Groups, g)
		}
	}
	if code != errcode.None {
		here.lacks("Some groups are left out, because their coordinator responded with %s.", code)
	}
}

// groupOf describes a group if it has offsets in the scope. The last sync can follow the
// promotion, so an offset must also lie past the failover point or have a leader epoch from here.
func (sc scope) groupOf(l group.Listing, offsets []group.OffsetEntry) (g status.GroupArrival, ok bool) {
	g = status.GroupArrival{Group: l.Group, MembersHere: l.State != group.Empty && l.State != group.Dead}
	for _, o := range offsets {
		promotion, mirrored := sc.promotions[o.TopicPartition]
		switch ok = ok || mirrored; {
		case !mirrored:
		case promotion != nil && o.CommittedAt > promotion.At && (o.Offset > promotion.LogEnd || o.LeaderEpoch >= promotion.PromotedEpoch):
			g.HereAt = max(g.HereAt, o.CommittedAt)
		default:
			g.SourceAt = max(g.SourceAt, o.CommittedAt)
		}
	}
	return g, ok
}

func (s *Service) addWrites(image *meta.Image, sc scope, since types.Millis, here *seen) {
	index, skipped := map[write]int{}, false
	replayers := replays{}
	for _, p := range s.d.LedHere(image, func(t *meta.Topic, _ *meta.Partition) bool { return sc.topics[t.Record.Name] }) {
		promotion, mirrored := sc.promotions[p.Name]
		l := p.Partition.Log()
		if l == nil {
			here.lacks("%s is left out, because its log is not open.", p.Name)
			continue
		}
		for _, producer := range l.Producers() {
			_, last, _ := l.Producer(producer.ID)
			isHere := !mirrored || wroteHere(producer, last.Record, promotion) // a partition that was added here has no source
			if sc.isReturn(producer.ID) || !isHere && producer.LastTimestamp < since {
				continue
			}
			if !isHere && (sc.isEarlierReturn(producer) || replayers.has(producer.ID, l, p.Name.Topic, last.Record)) {
				continue
			}
			key := write{Producer: producer.ID, Topic: p.Name.Topic}
			if _, known := index[key]; !known && len(index) == writesMax {
				skipped = true
				continue
			} else if !known {
				index[key], here.Writes = len(here.Writes), append(here.Writes, key)
			}
			if w := &here.Writes[index[key]]; isHere {
				w.Here = max(w.Here, producer.LastTimestamp, 1)
			} else {
				w.Before = max(w.Before, lastAtSource(producer, promotion))
			}
		}
	}
	if skipped {
		here.lacks("A node has more than %d producers, and the rest are left out.", writesMax)
	}
}

// wroteHere reports whether a producer's last batch follows the promotion. A log forgets that
// batch's offset when a marker raises the producer's epoch, and the marker's time then decides.
func wroteHere(p txn.Producer, last types.Offset, promotion *meta.PromotionRecord) bool {
	if promotion == nil {
		return false
	}
	return last >= promotion.LogEnd || last < 0 && p.LastTimestamp > promotion.At+promotionMs
}

// lastAtSource bounds a producer's time by the last contact with the source, because a promotion's abort marker updates it.
func lastAtSource(p txn.Producer, promotion *meta.PromotionRecord) types.Millis {
	if promotion == nil || promotion.SourceSeenAt <= 0 {
		return p.LastTimestamp
	}
	return min(p.LastTimestamp, promotion.SourceSeenAt)
}
