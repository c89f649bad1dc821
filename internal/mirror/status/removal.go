package status

import (
	"fmt"

	core "tidemark/internal/core/mirror"
)

// StateKept is shown in tables and metrics for a partition of a kept copy.
const StateKept = "KEPT"

// ShownState is the partition's state, or StateKept for a kept copy.
func (p PartitionStatus) ShownState() string {
	if p.Kept {
		return StateKept
	}
	return p.State
}

// RemovalRequest asks to remove from the standby what the source no longer has.
type RemovalRequest struct {
	// Topics selects the copies to drop; empty means all kept copies. Only drop-kept uses it.
	Topics []string `json:"topics,omitempty"`
	// Plan, if given, must be that of a dry run: nothing else is removed.
	Plan   string `json:"plan,omitempty"`
	DryRun bool   `json:"dryRun,omitempty"`
}

// Removal is what a RemovalRequest removed, or would remove.
type Removal struct {
	DryRun bool          `json:"dryRun"`
	Plan   string        `json:"plan"`
	Items  []RemovedItem `json:"items"`
	// Message explains what was left out.
	Message []string `json:"message,omitempty"`
}

// RemovedItem is one topic, ACL, credential, quota or topic setting.
type RemovedItem struct {
	Kind   string `json:"kind"`
	Name   string `json:"name"`
	Detail string `json:"detail,omitempty"`
}

// Planned returns the removal of items, or an error if the request quotes the plan of other items.
func (r RemovalRequest) Planned(items []RemovedItem) (Removal, error) {
	lines := make([]string, len(items))
	for i, item := range items {
		lines[i] = fmt.Sprintf("%q", item)
	}
	out := Removal{DryRun: r.DryRun, Plan: core.CombinedID(append(lines, "removal")), Items: append([]RemovedItem{}, items...)}
	if r.Plan != "" && r.Plan != out.Plan {
		return Removal{}, fmt.Errorf("%s: the list has changed since the preview, so nothing was removed; run the command again: %w", core.PlanStale, ErrPlan)
	}
	return out, nil
}
