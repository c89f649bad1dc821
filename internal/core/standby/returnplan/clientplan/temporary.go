package clientplan

import (
	"tidemark/internal/core/standby/note"
	"tidemark/internal/core/standby/returnplan"
	"tidemark/internal/core/standby/writeback"
)

// Adapt implements returnplan.Way. Kafka treats the copy like any other write, so the topic needs temporary settings.
func (w *way) Adapt(t *returnplan.TopicDraft, f writeback.Forecast) {
	if t.Target.Failure == nil {
		planTemporary(t, f)
	}
	explainMode(t)
}

func planTemporary(t *returnplan.TopicDraft, f writeback.Forecast) {
	plan := t.Plan
	plan.LargestBatch = f.LargestBatch
	final := t.PlanSettings(writeback.Needs{
		BatchBytes: max(f.LargestBatch, t.BatchBytes), Replicas: t.Target.Replicas, Keyless: f.Keyless > 0, Trims: plan.Pads(),
		Gaps: hasGaps(t),
	})
	plan.UnderRetention = writeback.CanPostpone(plan, final, t.Surveys, t.Whole.Facts.Now)
	if plan.Recreates() || len(writeback.Applied(*plan)) > 0 {
		pause := PauseOperator("return has ended")
		if t.Whole.Facts.Kafka.ShowsNoOperator { // the return still halts if somebody reverts its settings
			pause.Severity = note.Detail
		}
		t.Add(pause)
	}
	if plan.UnderRetention {
		t.Add(notePostponed)
	}
}

// PauseOperator asks the operator to pause any topic operator until something has happened.
func PauseOperator(until string) note.Note {
	return returnplan.NotePauseOperator.Explains("If Strimzi or another topic operator manages these topics, pause it until the "+
		"%s, and give it their final settings. It would revert the settings that protect the records of", until)
}
