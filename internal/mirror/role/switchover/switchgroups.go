package switchover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/status"
	"tidemark/internal/protocol/source"
)

// A switchover's last group sync. All records are mirrored and no transaction is open in them,
// so offsets match the records once the source's group coordinators have every marker too.

const finalSyncRetry = 200 * time.Millisecond

var errSourceGrew = errors.New("was written at the source while group offsets were copied: stop its producers first")

// awaitCoordinators runs before any client is stopped. A coordinator can load for minutes, and every client would wait for it.
func (s *sides) awaitCoordinators(ctx context.Context) error {
	until := clock.Now(ctx).Add(s.timeout)
	for {
		err := s.groups.CheckCoordinators(ctx)
		if err == nil {
			return nil
		}
		if errors.Is(err, source.ErrAuth) || clock.Now(ctx).After(until) || !host.Sleep(ctx, time.Second) {
			return fmt.Errorf("mirror %s: nothing was changed: %w: the source does not serve all its groups: %w",
				s.name, status.ErrState, err)
		}
	}
}

// coordinatorsPlan warns in a dry run of what awaitCoordinators would wait for.
func (s *sides) coordinatorsPlan(ctx context.Context) []string {
	if err := s.groups.CheckCoordinators(ctx); err != nil {
		return []string{fmt.Sprintf("The switchover would wait up to %s before it stops any client, "+
			"because the source does not serve all its groups: %v.", s.timeout, err)}
	}
	return nil
}

// syncDrained calls sync, and returns the end offsets that the groups' offsets belong to. Even without clients, Kafka
// writes markers when their transactions time out, so after a cut or with a fence it drains and syncs again.
func (s *sides) syncDrained(ctx context.Context, ends map[types.TopicPartition]types.Offset,
	sync func(context.Context, map[types.TopicPartition]types.Offset) error) (map[types.TopicPartition]types.Offset, error) {
	draining, cancel := clock.WithTimeout(ctx, s.timeout)
	defer cancel()
	clientsStopped := s.isCut() || s.fence != nil
	for {
		err := sync(ctx, ends)
		if !errors.Is(err, errSourceGrew) || !clientsStopped {
			return ends, err
		}
		ends, err = s.awaitStill(draining)
		if err != nil {
			return nil, err
		}
	}
}

// SyncGroups has every coordinator of this cluster copy the source's stable offsets.
func (s *sides) syncGroups(ctx context.Context, drained map[types.TopicPartition]types.Offset) error {
	until := clock.Now(ctx).Add(s.timeout)
	for {
		s.findStranded(ctx)
		err := s.groups.SyncFinal(ctx, len(s.stranded) == 0)
		if err == nil {
			s.groupsInUse, err = s.groups.CheckFinal(ctx, drained)
		}
		if left := s.settledAt.Sub(clock.Now(ctx)); err == nil && left > 0 {
			err = clock.Sleep(ctx, left)
		}
		if err == nil {
			// In this order: a producer that has begun another transaction has also written markers.
			err = s.stillStranded(ctx, drained)
			if grown := s.stillDrained(ctx, drained); grown != nil || err == nil {
				return grown
			}
		}
		if errors.Is(err, source.ErrAuth) || clock.Now(ctx).After(until) || !host.Sleep(ctx, finalSyncRetry) {
			return fmt.Errorf("group offsets: %w", err)
		}
	}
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
	for _, tp := range host.InOrder(ends, host.Itself) {
		if ends[tp] != drained[tp] {
			return fmt.Errorf("%s %w", tp, errSourceGrew)
		}
	}
	return nil
}
