// Package asguest is the way of a return in which Kafka's replicas fetch the records from a temporary broker, the guest. The
// guest runs at Kafka's site. This package gives it its orders, waits for its reports, and gives Kafka its partitions back.
// See docs/internals/adr/0046-kafka-follows-a-guest.md.
package asguest

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// Admin does the steps that need only Kafka's admin requests, and that do not depend on how the records get there.
type Admin interface {
	Rehearse(ctx context.Context) error
	Prepare(ctx context.Context) (running.Change, error)
	Guard(ctx context.Context, run running.Step) error
	// CorrectOffsets makes the offsets of Kafka's own groups fit the copy, once that has the backlog.
	CorrectOffsets(ctx context.Context) (running.Change, error)
	Rejoin(ctx context.Context) error
	Abort(ctx context.Context, restored bool, undo running.UndoCutover) (running.Change, error)
}

// Return is the way for one version of a return.
type Return struct {
	*running.Operation
	Admin
	svc  *Service
	desk *desk
	// drained has what the last Drain has proved.
	drained map[types.TopicPartition]position
	// rehearsedBy is the broker epoch of the guest that has passed the rehearsal.
	rehearsedBy types.BrokerEpoch
}

// NewReturn returns the way for one version of a return. It withdraws the orders that only the previous driver had given.
func (svc *Service) NewReturn(op *running.Operation, admin Admin) *Return {
	d := &Return{Operation: op, Admin: admin, svc: svc, desk: svc.deskOf(op.Mirror)}
	d.desk.offer(nil, nil)
	return d
}

// Translate changes nothing, because the records keep their offsets.
func (d *Return) Translate(_ context.Context, offsets []meta.RestoredOffset) ([]meta.RestoredOffset, error) {
	return offsets, nil
}

// Halt has nothing to do. The guest keeps feeding the proved partitions, and Kafka's replicas cannot lead them.
func (d *Return) Halt(context.Context) error { return nil }
