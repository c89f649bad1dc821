package running

import (
	"context"
	"slices"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/standby/returnplan/findings"
	"tidemark/internal/protocol/source"
)

// controllerTerm is the revision of the controller's record when this node last drove the operation.
type controllerTerm struct {
	meta.Revision
	// unanswered is the node's count of such requests before it first drove the operation.
	unanswered int
}

// checkEarlierWrites precedes a step. A copy needs no wait for its own records, but a step that deletes or creates
// their topic does, and so does an abort.
func (d *Operation) checkEarlierWrites(ctx context.Context) error {
	if err := d.takeOverWrites(ctx); err != nil {
		return err
	}
	return d.Leaders.CheckWritesEnded(ctx, source.WriteFilter{
		Cluster: d.Ret.ClusterID, WithAwaited: true, WithRecords: d.excludesRecords(),
	})
}

func (d *Operation) excludesRecords() bool {
	return d.Ret.Phase == meta.ReturnPreparing || d.Ret.Phase == meta.ReturnAborting
}

// takeOverWrites assumes lost writes if another node, or this one before a restart, may have driven the operation.
func (d *Operation) takeOverWrites(ctx context.Context) error {
	controller, _ := d.Env.Node.Image().Controller()
	last := Remember[controllerTerm](d.Progress)
	if controller == nil || last.Revision == controller.ModRevision {
		return nil
	}
	if last.Revision == 0 {
		last.unanswered = d.Env.KafkaWrites.Unanswered(d.Ret.ClusterID)
	}
	isFirstPhase := d.Ret.Phase == meta.ReturnSaving || d.Ret.Phase == meta.RestoreStaging
	if hasBegunHere := last.Revision == 0 && isFirstPhase && controller.ModRevision < d.revision; !hasBegunHere {
		if err := d.Kafka.AssumeLostWrites(ctx); err != nil {
			return err
		}
	}
	last.Revision = controller.ModRevision
	return nil
}

// checkOwnWrites precedes a step's result, because the step may have continued after an error. A halt never waits.
func (d *Operation) checkOwnWrites() error {
	if !d.isInStep {
		return nil
	}
	return d.Leaders.CheckOwnWritesEnded(source.WriteFilter{Cluster: d.Ret.ClusterID, WithRecords: d.excludesRecords()})
}

// recordUnanswered tells the operator once that a request may outlast the wait for it.
func (d *Operation) recordUnanswered(r *meta.Return) {
	first := Remember[controllerTerm](d.Progress)
	isRecorded := slices.ContainsFunc(r.Findings, func(f meta.ReturnFinding) bool { return f.Code == findings.Unanswered.Code })
	if first.Revision != 0 && !isRecorded && d.Env.KafkaWrites.Unanswered(r.ClusterID) > first.unanswered {
		findings.Record(r, findings.Unanswered, "A request to Kafka may have had no response. The next step waited for it, but a "+
			"proxy or a frozen broker can execute it even later. If that is possible, check Kafka's topics, settings and offsets.")
	}
}
