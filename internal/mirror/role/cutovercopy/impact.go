package cutovercopy

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
)

// Impact is what taking topics back means for the rest of a failover.
type Impact struct {
	setback.Cutover
	// MayHaveTransactions is set if one of the pending topics may have had some since its cutover.
	MayHaveTransactions bool
}

var opGroups = peer.Operation[request, []setback.Latest]{Name: "cutover-copy-groups", Timeout: peer.QueryTimeout}

// groupsHere returns the offsets on some copies' topics that this node has read at Kafka.
func (s *Service) groupsHere(_ context.Context, h peer.Header, r request) ([]setback.Latest, error) {
	m := s.Mirror(h.Mirror)
	if m == nil {
		return nil, nil
	}
	return slices.DeleteFunc(m.LatestOffsets(), func(l setback.Latest) bool {
		_, isNamed := slices.BinarySearch(r.Topics, l.Topic)
		return !isNamed
	}), nil
}

// newPosition is that of a group which has first committed on a partition at Kafka, in the offsets of the copy.
type newPosition struct {
	setback.Key
	// reached is how far the group had read, and start where the log begins.
	reached, start types.Offset
	metadata       string
}

// newPositions returns the positions at Kafka that some copies lack. A node that fails has read none that matter, because
// another one coordinates its groups by then.
func (s *Service) newPositions(ctx context.Context, mirror string, copies []*meta.CutoverCopy, stored listing) (list []newPosition) {
	if len(copies) == 0 {
		return nil
	}
	nodes, _ := opGroups.Everywhere(ctx, s.Peers, mirror, requestFor(s.Env, copies))
	atKafka := slices.Concat(nodes...)
	slices.SortStableFunc(atKafka, func(a, b setback.Latest) int { return int(b.Offset - a.Offset) })
	isListed, byName := map[setback.Key]bool{}, map[string]*meta.CutoverCopy{}
	for name, positions := range stored.positions(copies, false) {
		for _, p := range positions {
			isListed[setback.Key{Group: name, TopicPartition: p.TopicPartition}] = true
		}
	}
	for _, c := range copies {
		byName[c.Plan.Name] = c
	}
	for _, l := range atKafka {
		if !isListed[l.Key] && l.Offset >= 0 {
			isListed[l.Key], list = true, append(list, stored.place(byName[l.Topic], l))
		}
	}
	return list
}

// place translates one of Kafka's offsets. A partition that was added there is empty here.
func (l listing) place(c *meta.CutoverCopy, at setback.Latest) newPosition {
	p, n := newPosition{Key: at.Key, metadata: at.Metadata}, int(at.Partition)
	if n >= len(c.Ends) {
		return p
	}
	for _, h := range l.holdersOf(c, n) {
		p.start = max(p.start, h.Start)
	}
	switch {
	case at.Offset >= c.Plan.KafkaEnd(n):
		p.reached = c.Ends[n]
	case hasOtherOffsets(c):
		p.reached = p.start
	default:
		p.reached = max(at.Offset, p.start)
	}
	return p
}

// impactOf describes the take-back of some of the mirror's copies, of which all are stored.
func impactOf(m *Mirror, v survey, pending []*meta.CutoverCopy, added []newPosition, all []*meta.CutoverCopy, stored listing) Impact {
	if len(pending) == 0 {
		return Impact{}
	}
	i := Impact{Cutover: setback.Cutover{Pending: map[string]types.Millis{}, Floors: map[setback.Key]types.Offset{}}}
	for _, c := range pending {
		i.Pending[c.Plan.Name] = c.At
		i.MayHaveTransactions = i.MayHaveTransactions || v.mayHaveTransactions(m, c)
	}
	staying := where(all, func(c *meta.CutoverCopy) bool { return !c.Plan.Renumber && i.Pending[c.Plan.Name] == 0 })
	for name, positions := range stored.positions(staying, true) {
		for _, p := range positions {
			i.Floors[setback.Key{Group: name, TopicPartition: p.TopicPartition}] = p.Offset
		}
	}
	for _, p := range added {
		if p.reached > p.start {
			i.Unknown = append(i.Unknown, setback.Change{Key: p.Key, From: p.reached, To: p.start})
		}
	}
	return i
}

// describeNew says where the groups continue that had no position at the cutover.
func describeNew(unknown []setback.Change, skips bool) []note.Note {
	var groups []string
	for _, c := range unknown {
		groups = append(groups, c.Group)
	}
	names := phrase.Names(slices.Compact(slices.Sorted(slices.Values(groups))))
	switch {
	case len(groups) == 0:
		return nil
	case skips:
		return note.Loss.Of("cutover-new-groups").For("These groups began at Kafka after the cutover. They do not read the " +
			"earlier records again, so their output from those can be missing: " + names + ".")
	}
	return note.Warning.Of("cutover-new-groups").For("These groups began at Kafka after the cutover, and start again at the " +
		"log start: " + names + ".")
}
