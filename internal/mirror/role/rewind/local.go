package rewind

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"tidemark/internal/base/clock"
	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/setback"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/host"
	"tidemark/internal/mirror/peer"
)

var opLocal = peer.Operation[localRequest, []setback.Local]{Name: "rewind-local", Timeout: peer.QueryTimeout}

type localRequest struct {
	Topics  []string             `json:"topics,omitempty"`
	Offices []coordinator.Office `json:"offices,omitempty"`
}

// previewLocal lists the groups that have been in use here, as far as the nodes of a survey know.
func (s *Service) previewLocal(ctx context.Context, scope Scope, found surveyed) []setback.Local {
	nodes := slices.Sorted(maps.Keys(found.clocks))
	return slices.Concat(askWithin(ctx, surveyLimit, func(ctx context.Context) ([][]setback.Local, error) {
		return opLocal.Ask(ctx, s.peers, nodes, scope.Mirror, localRequest{Topics: scope.Topics})
	})...)
}

// awaitLocal is previewLocal for all coordinators, which it also returns. It waits for those that are being replaced. If one
// fails until the end, it returns the responses of the others with that error.
func (s *Service) awaitLocal(ctx context.Context, scope Scope) (_ []setback.Local, coordinators []types.BrokerID, failed error) {
	byKey := map[setback.Key]setback.Local{}
	clock.Within(ctx, host.ForSize(s.env.Node.Image(), lowerTimeout), func(ctx context.Context) {
		for {
			var lists [][]setback.Local
			before := s.env.Node.Image()
			moved := s.peers.WithCoordinators(func(offices []coordinator.Office) error {
				brokers := map[types.BrokerID]bool{}
				for _, o := range offices {
					if _, isRunning := before.Broker(o.Broker); isRunning {
						brokers[o.Broker] = true
					}
				}
				request := localRequest{Topics: scope.Topics, Offices: offices}
				coordinators = slices.Sorted(maps.Keys(brokers))
				lists, failed = opLocal.Ask(ctx, s.peers, coordinators, scope.Mirror, request)
				return nil
			})
			for _, l := range slices.Concat(lists...) {
				byKey[l.Key] = l
			}
			allKnowIt := before.FeatureLevel(meta.FeatureMetadata) >= meta.LevelLatest
			mayImprove := failed != nil && allKnowIt || moved != nil && !hasLostCoordinator(before) || isElecting(before)
			if !mayImprove || !host.Sleep(ctx, lowerPause) {
				return
			}
		}
	})
	return slices.SortedFunc(maps.Values(byKey), func(a, b setback.Local) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), host.ComparePartitions(a.TopicPartition, b.TopicPartition))
	}), coordinators, failed
}

// unlistedFindings reports that nodes have not reported their groups. Those of release 0.10.0 cannot list them.
func (s *Service) unlistedFindings(failed error) []note.Note {
	if failed == nil {
		return nil
	}
	severity := note.Loss
	if s.env.Node.Image().FeatureLevel(meta.FeatureMetadata) < meta.LevelLatest {
		severity = note.Warning
	}
	return severity.Of(FindingAhead).For(fmt.Sprintf("Groups may be ahead of their output, "+
		"because a node has not reported their offsets: %v.", failed))
}

// isElecting reports whether a replica is about to become the coordinator of some groups.
func isElecting(image *meta.Image) bool {
	return slices.ContainsFunc(withoutCoordinator(image), func(rec *meta.PartitionRecord) bool {
		return slices.ContainsFunc(rec.ISRIDs(), func(id types.BrokerID) bool {
			_, isRunning := image.Broker(id)
			return isRunning
		})
	})
}

func hasLostCoordinator(image *meta.Image) bool { return len(withoutCoordinator(image)) > 0 }

// withoutCoordinator returns the partitions of the offsets topic that have no running leader.
func withoutCoordinator(image *meta.Image) (list []*meta.PartitionRecord) {
	t, exists := image.TopicByName(coordinator.OffsetsTopic)
	if !exists {
		return nil
	}
	for p := range image.PartitionsOf(t.ID) {
		if p.Record == nil {
			continue
		}
		if _, isRunning := image.Broker(p.Record.Leader); !isRunning {
			list = append(list, p.Record)
		}
	}
	return list
}

func (s *Service) localHere(ctx context.Context, h peer.Header, request localRequest) ([]setback.Local, error) {
	m := host.AwaitRun(ctx, s.mirrorOf, h.Mirror)
	if m == nil {
		return nil, errNotRunning(h.Mirror)
	}
	if _, err := s.env.Groups.ClampAt(ctx, nil, request.Offices); err != nil { // fails until this node knows of its election
		return nil, err
	}
	return m.Groups.Local(ctx, request.Topics)
}
