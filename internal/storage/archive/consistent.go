package archive

import (
	"context"
	"maps"
	"slices"

	"tidemark/internal/core/standby/catalog"
	"tidemark/internal/core/standby/restorepoint"
	"tidemark/internal/core/types"
)

// PointAt reads the last state of each node at or before a time, and chooses the consistent points within it.
// No group is ahead of those.
func (ix *Index) PointAt(ctx context.Context, at types.Millis) (*Point, error) {
	return ix.ChooseAt(ctx, at, restorepoint.Choose)
}

// ChooseAt is PointAt with another choice of where the topics end.
func (ix *Index) ChooseAt(ctx context.Context, at types.Millis, choose restorepoint.Chooser) (*Point, error) {
	p, err := ix.pointOf(ctx, ix.Listing.UpTo(at))
	if err != nil {
		return nil, err
	}
	if p.Time > 0 && len(p.Damage) == 0 {
		p.Time = max(p.Time, ix.Listing.LastDate(at)) // later only while a clock is behind
	}
	p.Choices, p.index = map[string]restorepoint.Choice{}, ix
	stored := p.StoredTopics()
	for _, origin := range slices.Sorted(maps.Keys(stored)) {
		if err := ix.makeConsistent(ctx, p, origin, stored[origin], choose); err != nil {
			return nil, err
		}
	}
	return p, nil
}

func (ix *Index) makeConsistent(ctx context.Context, p *Point, origin string, topics []restorepoint.Stored,
	choose restorepoint.Chooser) error {
	asOf, points, mirrored := p.RecordsAsOf(), catalog.PointsOf(p.nodes, origin), origin != restorepoint.Own
	choice := choose(points, topics, asOf, mirrored)
	allLater := !slices.ContainsFunc(points, func(p restorepoint.Point) bool { return p.CopiedAt <= asOf })
	if len(points) > 0 && choice.Topics == nil && (allLater || choice.Flaw != 0) { // an upload may have been behind
		earlier, err := ix.earlier(ctx, p, asOf)
		if err != nil {
			return err
		}
		p.Uses(&earlier.Point)
		choice = choose(append(points, catalog.PointsOf(earlier.nodes, origin)...), topics, asOf, mirrored)
	}
	if choice.Topics == nil {
		choice.LimitRewind(p.SourceActiveAt(topics, asOf))
	}
	p.Choices[origin] = choice
	groupsAt := min(choice.GroupsAt, asOf)
	if len(p.Topics) == 1 || groupsAt < ix.Listing.Beginning() { // there is no output, or no state to go back to
		groupsAt = asOf
	}
	if !p.HasGroupsAfter(groupsAt) {
		return nil
	}
	return p.rewindTo(ctx, groupsAt, topics)
}

// rewindTo sets the groups of some topics back to a time, or else to the first state after it that has their offsets.
func (p *Point) rewindTo(ctx context.Context, at types.Millis, topics []restorepoint.Stored) error {
	earlier, err := p.index.earlier(ctx, p, at)
	if err != nil {
		return err
	}
	wanted := p.NewOffsets(&earlier.Point, topics)
	for _, next := range slices.Compact(p.index.Listing.Times()) {
		if next <= at || next > p.Time || len(wanted) == 0 {
			continue
		}
		later, err := p.index.earlier(ctx, p, next)
		if err != nil {
			return err
		}
		p.TakeFirstOffsets(&earlier.Point, &later.Point, wanted)
	}
	p.RewindGroups(&earlier.Point, at, topics)
	return nil
}

// RewindBeforeLag returns the point with the groups of the restored topics set back to before those fell behind. A
// restore needs that beyond restorepoint.MaxRewind, which only bounds what a prune keeps. If the archive has no such
// state, the groups go to the log start.
func (p *Point) RewindBeforeLag(ctx context.Context, restored []catalog.Topic) (*Point, error) {
	rewound, isRestored := *p, map[types.TopicID]bool{}
	rewound.Groups = maps.Clone(p.Groups)
	for _, t := range restored {
		isRestored[t.ID] = true
	}
	stored := p.StoredTopics()
	for _, origin := range slices.Sorted(maps.Keys(stored)) {
		topics := slices.DeleteFunc(stored[origin], func(t restorepoint.Stored) bool { return !isRestored[t.ID] })
		choice := p.Choices[origin]
		neverCaughtUp := choice.Copied == 0 && origin != restorepoint.Own
		lags, isUnreachable := p.lagOf(topics)
		mayBeAhead := choice.GroupsAhead && (lags || isUnreachable) || neverCaughtUp && lags
		if len(topics) < 2 || !mayBeAhead {
			continue
		}
		if err := rewound.rewindBeforeLag(ctx, choice, topics, lags); err != nil {
			return nil, err
		}
	}
	return &rewound, nil
}

// rewindBeforeLag steps back until the source had nothing that the topics lack. Other topics may have lagged for longer.
func (p *Point) rewindBeforeLag(ctx context.Context, choice restorepoint.Choice, topics []restorepoint.Stored, lags bool) error {
	var failed error
	beginning := p.index.Listing.Beginning()
	times, isEnough := choice.BeforeLag(p.RecordsAsOf(), beginning, func(at types.Millis) restorepoint.Holding {
		earlier, err := p.index.earlier(ctx, p, at)
		if err != nil {
			failed = err
			return restorepoint.HoldingUnknown
		}
		return p.holding(earlier, topics)
	})
	if failed != nil {
		return failed
	}
	switch {
	case isEnough:
	case choice.Copied >= beginning:
		times = append(times, choice.Copied)
	case lags:
		p.RewindGroups(&catalog.Point{}, 1, topics) // a time before any commit
		p.Restarted = true
		return nil
	}
	for _, at := range times {
		if err := p.rewindTo(ctx, max(at, beginning), topics); err != nil {
			return err
		}
	}
	return nil
}

// holding compares some topics with what the source was known to have in an earlier state.
func (p *Point) holding(earlier *Point, topics []restorepoint.Stored) restorepoint.Holding {
	held := restorepoint.HoldsAll
	for _, t := range topics {
		for n := range t.Partitions {
			id := catalog.PartitionID{Topic: t.ID, Number: int32(n)}
			switch then := earlier.Partitions[id]; {
			case !then.Source.Known:
				held = restorepoint.HoldingUnknown
			case then.Source.Unreachable || max(then.End, then.Source.End) > p.Partitions[id].End:
				return restorepoint.HoldsLess
			}
		}
	}
	return held
}

// lagOf reports whether the source was known to have more of some topics, and whether a part of them was unreachable.
func (p *Point) lagOf(topics []restorepoint.Stored) (lags, isUnreachable bool) {
	for _, t := range topics {
		for n := range t.Partitions {
			part := p.Partitions[catalog.PartitionID{Topic: t.ID, Number: int32(n)}]
			lags = lags || part.Source.Known && part.Source.End > part.End
			isUnreachable = isUnreachable || part.Source.Known && part.Source.Unreachable
		}
	}
	return lags, isUnreachable
}

// earlier reads a state that p depends on, and adds its damage to p.
func (ix *Index) earlier(ctx context.Context, p *Point, at types.Millis) (*Point, error) {
	earlier, err := ix.pointOf(ctx, ix.Listing.UpTo(at))
	if err != nil {
		return nil, err
	}
	p.Damage = append(p.Damage, slices.DeleteFunc(earlier.Damage, func(d Damage) bool { return slices.Contains(p.Damage, d) })...)
	return earlier, nil
}

// Caveats adds to those of the merged state why exactly-once applications would not continue exactly.
func (p *Point) Caveats() []string {
	var worst restorepoint.Flaw
	for _, c := range p.Choices {
		worst = max(worst, c.Flaw)
	}
	list := p.Point.Caveats()
	if slices.ContainsFunc(slices.Collect(maps.Values(p.Choices)), func(c restorepoint.Choice) bool { return c.GroupsAhead }) {
		list = append(list, "a partition was over a minute behind the source, so a restore sets groups back by more than that")
	}
	switch worst {
	case restorepoint.NoPoint:
		return append(list, "no consistent point was stored, so transactions may not be whole")
	case restorepoint.OffsetsUnknown:
		return append(list, "__consumer_offsets could not be read, so exactly-once applications may repeat records")
	default:
		return list
	}
}
