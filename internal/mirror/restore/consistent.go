package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/core/phrase"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/peer"
	"tidemark/internal/mirror/status"
	"tidemark/internal/mirror/txn/pointfinder"
	"tidemark/internal/storage/history"
)

var opPoints = newOperation[pointsRequest, []restorepoint.Point]("history-points", peer.OperationTimeout)

type pointsRequest struct {
	Times  []types.Millis  `json:"times"`
	Topics []types.TopicID `json:"topics"`
}

type groupOffsets = map[string][]status.PastOffset

// Points returns the finder of this node's consistent points.
func (s *Service) Points() *pointfinder.Finder { return s.d.Points }

// SettledHistory is History after a search for a consistent point, so that a restore to its end has the newest transactions.
func (s *Service) SettledHistory(ctx context.Context, mirror string) (status.History, error) {
	if _, err := s.mirror(mirror); err != nil {
		return status.History{}, err
	}
	s.d.Points.Settle(ctx, mirror)
	return s.History(ctx, mirror)
}

func (s *Service) pointsHere(_ context.Context, mirror string, r pointsRequest) (points []restorepoint.Point, _ error) {
	for _, at := range r.Times {
		switch past, err := s.d.History.At(mirror, at); {
		case past != nil: // the point from before a gap is still valid
			points = append(points, past.Point(r.Topics))
		case !errors.Is(err, history.ErrNoHistory):
			return nil, err
		}
	}
	return points, nil
}

// makeConsistent ends a restore from the history at a consistent point, and changes the offsets to match.
func (s *Service) makeConsistent(ctx context.Context, p *plan, all survey, offsets groupOffsets) {
	asOf := p.At - all.PrecisionMs*5/4 // every node has recorded its replicas since
	r, stored := pointsRequest{Times: []types.Millis{p.At, asOf}}, p.stored()
	for _, t := range stored {
		r.Topics = append(r.Topics, t.ID)
	}
	var points []restorepoint.Point
	if p.recordsAt == p.At { // undoing a deletion leaves out no record
		nodes, _ := opPoints.askAll(ctx, s, p.Mirror, r) // missing nodes have been reported, and a missing point will be
		slices.SortFunc(nodes, func(a, b response[[]restorepoint.Point]) int { return cmp.Compare(a.Node, b.Node) })
		for _, n := range nodes {
			points = append(points, n.Body...)
		}
	}
	choice := chooser(p.noConsistent)(points, stored, asOf, true)
	if choice.Topics == nil {
		choice.LimitRewind(asOf)
	}
	isCut := p.endAt(choice, stored)
	mayHaveOutput := (len(p.topics) > 1 || isCut) && len(offsets) > 0 && p.recordsAt == p.At
	switch {
	case !mayHaveOutput:
	case isCut && choice.GroupsAhead, p.wasBehind():
		s.rewindBeforeLag(ctx, p, all, choice, offsets)
	case isCut || s.grewAfter(ctx, p, min(p.At+restorepoint.UnnoticedLag, all.Now)):
		s.rewindGroups(ctx, p, all, offsets, choice.GroupsAt)
	}
	p.setTransactionalOffsets(choice, offsets)
}

func chooser(noConsistent bool) restorepoint.Chooser {
	if noConsistent {
		return restorepoint.Everything
	}
	return restorepoint.Choose
}

// stored leaves out the copies of deleted topics, which take no part in a point.
func (p *plan) stored() (topics []restorepoint.Stored) {
	for _, t := range p.topics {
		stored := restorepoint.Stored{ID: t.ID, Name: t.Name}
		for _, part := range t.partitions {
			stored.Transactional = stored.Transactional || part.Transactional
			stored.Partitions = append(stored.Partitions, restorepoint.Range{
				Start: part.Start, End: part.End, Cleaned: part.Cleaned,
			})
		}
		if !t.Deleted {
			topics = append(topics, stored)
		}
	}
	return topics
}

func (p *plan) wasBehind() bool {
	isBehind := func(part plannedPartition) bool {
		return part.source != nil && (part.source.End > part.High || part.source.Unreachable)
	}
	return slices.ContainsFunc(p.topics, func(t plannedTopic) bool { return !t.Deleted && slices.ContainsFunc(t.partitions, isBehind) })
}

// endAt lowers the partitions' ends to a choice for some topics, and reports whether that leaves anything out.
func (p *plan) endAt(choice restorepoint.Choice, topics []restorepoint.Stored) bool {
	transactional := map[types.TopicID]bool{}
	for _, t := range topics {
		transactional[t.ID] = t.Transactional
	}
	var leftOut int64
	var names []string
	for i, t := range p.topics {
		if transactional[t.ID] {
			names = append(names, t.Name)
		}
		if choice.Topics[t.ID] == nil {
			continue
		}
		for n, end := range choice.Topics[t.ID].Ends {
			part := &t.partitions[n]
			end = max(end, part.Start)
			part.afterPoint, part.End, p.Topics[i].Partitions[n].End = part.End-end, end, end
			leftOut += int64(part.afterPoint)
		}
	}
	if leftOut > 0 {
		p.addWarning(note.Loss.Of("consistent-point"),
			fmt.Sprintf("Some topics end at the last consistent point, which leaves out up to %s written after %s. "+
				"A restore here or a rebuild keeps them with --no-consistent.",
				phrase.Count(leftOut, "record"), status.TimeText(choice.GroupsAt)))
	}
	switch choice.Flaw {
	case restorepoint.NoPoint:
		p.warnOf(note.Warning.Of("inconsistent"), names,
			"Transactions may not be whole across partitions, and exactly-once applications may repeat records, "+
				"because no consistent point is stored for this state. An earlier time may have one. Topics with transaction markers: %s.")
	case restorepoint.Declined:
		p.warnOf(note.Warning.Of("inconsistent"), names,
			"Transactions may not be whole across partitions, and exactly-once applications may repeat records, "+
				"because of --no-consistent. Topics with transaction markers: %s.")
	case restorepoint.OffsetsUnknown:
		p.warnOf(note.Warning.Of("offsets-unread"), names,
			"Exactly-once applications may repeat records, because __consumer_offsets could not be read at that time. "+
				"Topics with transaction markers: %s.")
	}
	return leftOut > 0
}

func byPartition(list []status.PastOffset) map[types.TopicPartition]status.PastOffset {
	offsets := make(map[types.TopicPartition]status.PastOffset, len(list))
	for _, o := range list {
		offsets[types.TopicPartition{Topic: o.Topic, Partition: o.Partition}] = o
	}
	return offsets
}

// setTransactionalOffsets replaces polled offsets with those of the consistent point.
func (p *plan) setTransactionalOffsets(choice restorepoint.Choice, offsets groupOffsets) {
	changed := map[string]map[types.TopicPartition]status.PastOffset{}
	for _, t := range p.topics {
		if choice.Topics[t.ID] == nil {
			continue
		}
		for _, o := range choice.Topics[t.ID].Offsets {
			if changed[o.Group] == nil {
				changed[o.Group] = byPartition(offsets[o.Group])
			}
			tp := types.TopicPartition{Topic: t.Name, Partition: o.Partition}
			polled, lingers := changed[o.Group][tp]
			if !o.Absent || lingers && t.HasOffsetsOf(polled.TopicID) {
				changed[o.Group][tp] = status.PastOffset{
					Topic: t.Name, Partition: o.Partition, Offset: o.Offset, Metadata: o.Metadata,
				}
			}
		}
	}
	for name, all := range changed {
		offsets[name] = slices.SortedFunc(maps.Values(all), func(a, b status.PastOffset) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
}
