package tasks

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// endTimeout is how long the other partitions wait for a visit that is under way, if a task has to end early.
const endTimeout = 10 * time.Second

var errSlowToEnd = errors.New("the copy is being interrupted, to give partitions to other brokers")

// ending decides when the brokers end a task that follows. That is once no partition needs it any more, or early if
// the driver has to step in.
type ending struct {
	task *Task
	// assign returns the broker of each of the task's parts.
	assign   func(*meta.Image) []types.BrokerID
	assigned []types.BrokerID

	mu        sync.Mutex // guards the following
	image     *meta.Image
	isSettled map[types.BrokerID]bool
	isDue     bool
	earlyAt   time.Time
}

// note takes a broker's report or failure, and reports whether the task is to end and whether that has taken too long.
func (e *ending) note(broker types.BrokerID, r Report, failed bool, image *meta.Image, now time.Time) (isDue, isOverdue bool) {
	if !e.task.Follows {
		return false, false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.earlyAt.IsZero() {
		hasMoved := image != e.image && !slices.Equal(e.assign(image), e.assigned)
		if failed || hasMoved || e.task.EndsEarly != nil && e.task.EndsEarly(r.Results) {
			e.isDue, e.earlyAt = true, now
		}
		e.image = image
	}
	e.isSettled[broker] = r.IsSettled || r.Done
	isLate := !e.task.EndsAt.IsZero() && now.After(e.task.EndsAt)
	if isLate || !slices.Contains(slices.Collect(maps.Values(e.isSettled)), false) {
		e.isDue = true
	}
	return e.isDue, !e.earlyAt.IsZero() && now.Sub(e.earlyAt) > endTimeout
}
