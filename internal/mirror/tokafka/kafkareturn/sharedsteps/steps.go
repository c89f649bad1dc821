// Package sharedsteps has the steps of a return or restore that do not depend on how the records get to Kafka. They
// rehearse and prepare its topics, guard their settings, correct its groups' offsets, and let the standby follow it again.
package sharedsteps

import (
	"context"

	"tidemark/internal/core/meta"
	"tidemark/internal/mirror/tokafka/kafkareturn/running"
)

// Translate turns the offsets that the plan expects at Kafka into those that the copy has there.
type Translate func(context.Context, []meta.RestoredOffset) ([]meta.RestoredOffset, error)

// Steps belongs to one version of an operation.
type Steps struct {
	*running.Operation
	translate Translate
	// replacesAll is set if every created topic may take the place of one at Kafka.
	replacesAll bool
	memory      *guardMemory
	impostors   map[string]int // how often each topic was deleted because a client had created it
	// probeEnded is set once Kafka has the earlier values of Probed again. The next update clears that list.
	probeEnded bool
}

// New returns the steps for one version of an operation.
func New(op *running.Operation, translate Translate) *Steps {
	d := &Steps{
		Operation: op, translate: translate, replacesAll: op.Ret.ToSource != nil && op.Ret.ToSource.Replace,
		memory: running.Remember[guardMemory](op.Progress), impostors: map[string]int{},
	}
	op.OnUpdate = func(rec *meta.MirrorRecord, next *meta.Return) {
		if d.probeEnded {
			next.Probed = nil
		}
		if next.Phase == meta.ReturnMirroring {
			rec.NoteRenumbered(next)
		}
	}
	return d
}
