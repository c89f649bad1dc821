package rewind

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/broker/coordinator/statelog"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

const (
	// lowerTimeout outlasts the replacement of a coordinator.
	lowerTimeout = 30 * time.Second
	lowerPause   = 100 * time.Millisecond
	// groupsAtOnce lets the groups of a coordinator share replication round trips.
	groupsAtOnce = 64
)

var opLower = peer.Operation[lowerRequest, outcome]{Name: "rewind-lower", Timeout: peer.QueryTimeout}

type lowerRequest struct {
	Generation string                      `json:"generation"`
	Topics     []string                    `json:"topics,omitempty"`
	Groups     map[string][]setback.Change `json:"groups"`
}

type outcome struct {
	Done []string `json:"done,omitempty"`
}

// lowerAll is lower for the offsets of any mirror.
func (s *Service) lowerAll(ctx context.Context, scope Scope, changes []setback.Change) (failed []string) {
	byMirror := map[string][]setback.Change{}
	for _, c := range changes {
		name := cmp.Or(s.mirrorName(c.TopicPartition), scope.Mirror)
		byMirror[name] = append(byMirror[name], c)
	}
	for _, name := range slices.Sorted(maps.Keys(byMirror)) {
		of := Scope{Mirror: name}
		if name == scope.Mirror {
			of = scope
		}
		failed = append(failed, s.lower(ctx, of, byMirror[name])...)
	}
	return failed
}

// lower has the coordinators write the offsets, and returns the groups for which none has. It waits for those that are
// being replaced.
func (s *Service) lower(ctx context.Context, scope Scope, changes []setback.Change) (failed []string) {
	left := map[string][]setback.Change{}
	for _, c := range changes {
		left[c.Group] = append(left[c.Group], c)
	}
	if len(left) == 0 {
		return nil
	}
	generation := s.env.StartOf(scope.Mirror)
	clock.Within(ctx, host.ForSize(s.env.Node.Image(), lowerTimeout), func(ctx context.Context) {
		for {
			brokers, isElecting := coordinatorsOf(s.env.Node.Image(), s.env.Node.NodeID(), left)
			request := lowerRequest{Generation: generation, Topics: scope.Topics, Groups: maps.Clone(left)}
			responses, err := opLower.Ask(ctx, s.peers, brokers, scope.Mirror, request)
			if err != nil {
				s.env.Logger.Debug("cannot set all groups back yet", "mirror", scope.Mirror, "err", err)
			}
			for _, r := range responses {
				for _, name := range r.Done {
					delete(left, name)
				}
			}
			isHopeless := len(brokers) == 0 && !isElecting
			if len(left) == 0 || isHopeless || !host.Sleep(ctx, lowerPause) {
				return
			}
		}
	})
	return slices.Sorted(maps.Keys(left))
}

// coordinatorsOf returns the running coordinators of some groups, and whether a replica is about to become another.
func coordinatorsOf(image *meta.Image, me types.BrokerID, groups map[string][]setback.Change) ([]types.BrokerID, bool) {
	t, exists := image.TopicByName(coordinator.OffsetsTopic)
	if !exists {
		return []types.BrokerID{me}, false // the first write creates it
	}
	isRunning := func(id types.BrokerID) bool {
		_, registered := image.Broker(id)
		return registered
	}
	brokers, isElecting := map[types.BrokerID]bool{}, false
	for name := range groups {
		switch rec, _ := image.Partition(t.ID, statelog.PartitionFor(name, t.Record.Partitions)); {
		case rec == nil:
			isElecting = true
		case isRunning(rec.Leader):
			brokers[rec.Leader] = true
		default:
			isElecting = isElecting || slices.ContainsFunc(rec.ISRIDs(), isRunning)
		}
	}
	return slices.Sorted(maps.Keys(brokers)), isElecting
}

// lowerHere leaves out the groups that this node does not coordinate, or has not loaded yet.
func (s *Service) lowerHere(ctx context.Context, h peer.Header, request lowerRequest) (done outcome, _ error) {
	m := host.AwaitRun(ctx, s.mirrorOf, h.Mirror)
	if m == nil || s.env.StartOf(h.Mirror) != request.Generation {
		return done, fmt.Errorf("this generation of mirror %s is not running on this node", h.Mirror)
	}
	m.Groups.Hold(ctx, request.Topics) // this node may have missed the survey
	if err := m.Groups.AwaitWrites(ctx); err != nil {
		return done, err
	}
	names := slices.Sorted(maps.Keys(request.Groups))
	errs := make([]error, len(names))
	err := clock.Each(ctx, len(names), groupsAtOnce, func(i int) {
		errs[i] = m.Groups.SetBack(ctx, names[i], request.Groups[names[i]])
		peer.Progress(ctx)
	})
	if err != nil {
		return done, err
	}
	for i, name := range names {
		if errs[i] == nil {
			done.Done = append(done.Done, name)
		}
	}
	return done, nil
}
