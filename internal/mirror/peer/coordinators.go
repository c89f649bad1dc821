package peer

import (
	"context"
	"errors"
	"slices"
	"time"

	"tidemark/internal/broker/coordinator"
	"tidemark/internal/core/control"
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// errCoordinatorsMove says that a partition of the groups' topic has no leader, or changed hands meanwhile.
var errCoordinatorsMove = errors.New("group coordinators are moving")

// AtCoordinators has every coordinator do a part.
//
// Who coordinates a partition of the groups' topic is asked by its leader epoch: a
// broker that has not heard of its election yet would find no group to do it for, and
// load them as they were before (I-250).
func (router *Router) AtCoordinators(ctx context.Context, what string, p Request, patience time.Duration) error {
	image := router.env.Node.Image()
	offices, settled := officesOf(image)
	p.Offices = offices
	var brokers []types.BrokerID
	for _, o := range offices {
		if !slices.Contains(brokers, o.Broker) {
			brokers = append(brokers, o.Broker)
		}
	}
	slices.Sort(brokers)
	if router.env.Rules.CutsAnywhere {
		p.Offices = nil
		_, err := router.Ask(ctx, brokers, what, p, patience)
		return err
	}
	if _, err := router.Ask(ctx, brokers, what, p, patience); err != nil {
		return err
	}
	if after, _ := officesOf(router.env.Node.Image()); !settled || !slices.Equal(offices, after) {
		return errCoordinatorsMove
	}
	return nil
}

// officesOf lists who coordinates groups; settled: each partition of their topic has a leader.
func officesOf(image *meta.Image) (list []coordinator.Office, settled bool) {
	t, ok := image.TopicByName(coordinator.OffsetsTopic)
	if !ok {
		return nil, true
	}
	settled = true
	for p := range image.PartitionsOf(t.ID) {
		if control.IsLeaderless(image, p) {
			settled = false
			continue
		}
		list = append(list, coordinator.Office{Partition: p.ID.Number, Broker: p.Record.Leader, Epoch: p.Record.LeaderEpoch})
	}
	return list, settled
}
