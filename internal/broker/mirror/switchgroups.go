package mirror

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/clock"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/source"
)

// A switchover's last group sync. All records are mirrored and no transaction is open in them,
// so offsets match the records once the source's group coordinators have every marker too.

const partGroupsFinal = "groups-final"

const finalSyncRetry = 200 * time.Millisecond

// syncGroups has every coordinator of this cluster copy the source's stable offsets.
func (s *sides) syncGroups(ctx context.Context, drained map[types.TopicPartition]types.Offset) error {
	until := clock.Now(ctx).Add(s.timeout)
	for {
		_, err := s.r.groups.sync(ctx, true) // also creates the offsets topic, and so the coordinators
		if err == nil && s.m.o.Node.Image().FeatureLevel(meta.FeatureMetadata) >= meta.LevelSourceState {
			err = s.m.atCoordinators(ctx, partGroupsFinal, part{Mirror: s.name}, askPatience)
		}
		if err == nil {
			return s.stillDrained(ctx, drained)
		}
		if errors.Is(err, source.ErrAuth) || clock.Now(ctx).After(until) || !pause(ctx, finalSyncRetry) {
			return fmt.Errorf("group offsets: %w", err)
		}
	}
}

// groupWarnings reports a last sync that older nodes could not take part in.
func (s *sides) groupWarnings() []string {
	if s.m.o.Node.Image().FeatureLevel(meta.FeatureMetadata) >= meta.LevelSourceState {
		return nil
	}
	return []string{fmt.Sprintf("Groups coordinated by other nodes have the offsets of their last periodic sync, because %v.", errLevelTooLow)}
}

// stillDrained fails if an unfenced source took records, to which the copied offsets may belong.
func (s *sides) stillDrained(ctx context.Context, drained map[types.TopicPartition]types.Offset) error {
	if s.tidemark {
		return nil
	}
	ends, err := s.sourceEnds(ctx)
	if err != nil {
		return err
	}
	for _, tp := range inOrder(ends, itself) {
		if ends[tp] != drained[tp] {
			return fmt.Errorf("%s was written at the source while group offsets were copied: stop its writers first", tp)
		}
	}
	return nil
}

func (m *Mirrors) finalSyncHere(ctx context.Context, p part) error {
	r := m.awaitRun(ctx, p.Mirror)
	if r == nil {
		return fmt.Errorf("mirror %s is not running on this node yet", p.Mirror)
	}
	if _, err := m.o.Groups.ClampAt(ctx, nil, p.Offices); err != nil { // fails until this node has loaded its groups
		return err
	}
	client, err := r.source()
	if err != nil {
		return err
	}
	if _, err := client.Metadata(ctx, []string{}); err != nil { // a broker that is not known lists no groups
		return err
	}
	_, err = r.groups.sync(ctx, true)
	return err
}

// unstable fails if an open transaction holds one of a group's offsets on a mirrored partition.
func (r *groupRound) unstable(at source.GroupOffsets) error {
	for _, tp := range at.Unstable {
		if _, rec := partitionByName(r.run.m.o.Node.Image(), tp); rec != nil && rec.IsMirror() && rec.Mirror.Name == r.run.name {
			return fmt.Errorf("its offset on %s is part of a transaction that is still open at the source", tp)
		}
	}
	return nil
}
