package mirror

import (
	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// Refusal is a request that changes nothing, with the reason to tell.
type Refusal struct {
	Reason Reason
	Detail string
}

// Error gives reason and detail.
func (e *Refusal) Error() string { return string(e.Reason) + ": " + e.Detail }

// StartRequest is what a start writes into the partition record.
type StartRequest struct {
	Mirror  string
	StartID string
	// PlanID is the preview's that the operator quotes, "" for none; Rollback gives
	// up what this cluster was promoted to (R24).
	PlanID   string
	Rollback bool
}

// NewMirrored is the mirror part of the record of a partition that is made for a
// mirror: read-only, and without a list until the source's is adopted (R25).
func NewMirrored(mirror, startID string) *meta.MirrorState {
	return &meta.MirrorState{
		Name: mirror, State: meta.MirrorLogAlignment, StartID: startID,
		SourceEpochMax: types.NoLeaderEpoch, SourceStart: types.NoOffset, SourceEnd: types.NoOffset, SourceSeenAt: types.NoTimestamp,
	}
}

// Pause stops the copying; the partition stays read-only.
func Pause(rec *meta.PartitionRecord) (meta.PartitionRecord, error) {
	if err := mustMirror(rec); err != nil {
		return meta.PartitionRecord{}, err
	}
	out := rec.Clone()
	out.Mirror.State = meta.MirrorPaused
	return out, nil
}

// Resume goes on after Pause, or tries again after FAILED. A partition that has
// not adopted its source's list goes on where it was: LOG_ALIGNMENT.
func Resume(rec *meta.PartitionRecord) (meta.PartitionRecord, error) {
	if err := mustMirror(rec); err != nil {
		return meta.PartitionRecord{}, err
	}
	out := rec.Clone()
	if s := rec.Mirror.State; s == meta.MirrorMirroring || s == meta.MirrorLogAlignment {
		return out, nil
	}
	if wasDeleted(rec.Mirror) {
		out.Mirror.State = meta.MirrorFailed
		return out, nil
	}
	out.Mirror.State, out.Mirror.Reason = meta.MirrorMirroring, ""
	if !isAdopted(rec) {
		out.Mirror.State = meta.MirrorLogAlignment
	}
	return out, nil
}

func mustMirror(rec *meta.PartitionRecord) error {
	if !rec.IsMirror() {
		return &Refusal{NotMirror, "the partition is not a mirror"}
	}
	return nil
}
