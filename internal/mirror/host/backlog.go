package host

import (
	"context"

	"tidemark/internal/core/meta"
)

// Backlog is the quiet logs that a starting node has yet to elect leaders for and to open. The node holds their
// only replicas, so a failover may take them as they are.
type Backlog interface {
	// IsActive is false once all are open.
	IsActive() bool
	// Summary succeeds for a log that is still unopened and could be promoted at its end.
	Summary(id meta.PartitionID) (LogSummary, bool)
	// Suspend leaves the CPU and the disks to a failover until Resume, or for a few seconds. It closes Suspended.
	Suspend()
	Suspended() <-chan struct{}
	// Resume is final.
	Resume()
	// AwaitLeaders resumes the elections and waits for them.
	AwaitLeaders(ctx context.Context) error
}

// HasBacklog reports whether Backlog is in use.
func (o *Options) HasBacklog() bool { return o.Backlog != nil && o.Backlog.IsActive() }

// Unopened is Backlog.Summary for any node.
func (o *Options) Unopened(id meta.PartitionID) (LogSummary, bool) {
	if o.Backlog == nil {
		return LogSummary{}, false
	}
	return o.Backlog.Summary(id)
}
