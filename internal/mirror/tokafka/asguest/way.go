// Package asguest is the way of a return in which Kafka's replicas fetch the records from a temporary broker, the guest. The
// guest runs at Kafka's site. This package gives it its orders, waits for its reports, and gives Kafka its partitions back.
// See docs/internals/adr/0046-kafka-follows-a-guest.md.
package asguest

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
	"tidemark/internal/mirror/tokafka/kafkareturn/sharedsteps"
)

// Return is the way for one version of a return.
type Return struct {
	*sharedsteps.Steps
	failback sharedsteps.Failback
	svc      *Service
	desk     *desk
	// drained has what the last Drain has proved.
	drained map[types.TopicPartition]position
	// rehearsedBy is the broker epoch of the guest that has passed the rehearsal.
	rehearsedBy types.BrokerEpoch
}

// NewReturn returns the way for one version of a return. It withdraws the orders that only the previous driver had given.
func (svc *Service) NewReturn(op *running.Operation, failback sharedsteps.Failback) *Return {
	d := &Return{failback: failback, svc: svc, desk: svc.deskOf(op.Mirror)}
	d.Steps = sharedsteps.New(op, d.Translate)
	d.desk.withdrawOffer()
	return d
}

// Translate changes nothing, because the records keep their offsets.
func (d *Return) Translate(_ context.Context, offsets []meta.RestoredOffset) ([]meta.RestoredOffset, error) {
	return offsets, nil
}

// Halt has nothing to do. The guest keeps feeding the proved partitions, and Kafka's replicas cannot lead them.
func (d *Return) Halt(context.Context) error { return nil }
