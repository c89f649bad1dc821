package streams

import (
	"cmp"
	"maps"
	"slices"

	"tidemark/internal/core/types"
)

// Task is the work of one subtopology on one partition number of its inputs.
type Task struct {
	Subtopology string
	Partition   int32
}

// Compare orders tasks by subtopology and partition.
func (t Task) Compare(u Task) int {
	return cmp.Or(cmp.Compare(t.Subtopology, u.Subtopology), cmp.Compare(t.Partition, u.Partition))
}

// Role is what a member does with a task. The zero value is none.
type Role int8

// The roles, in the order of their lists in requests and records. As in Kafka 4.4, Warmup is never assigned.
const (
	Active Role = iota + 1
	Standby
	Warmup
)

// Tasks are the tasks of one member. A set that is part of a record is immutable.
type Tasks map[Task]Role

// TaskList names tasks of one subtopology.
type TaskList struct {
	Subtopology string
	Partitions  []int32
}

// Lists returns the tasks in one role, sorted.
func (t Tasks) Lists(role Role) (lists []TaskList) {
	for _, task := range slices.SortedFunc(maps.Keys(t), Task.Compare) {
		if t[task] != role {
			continue
		}
		if len(lists) == 0 || lists[len(lists)-1].Subtopology != task.Subtopology {
			lists = append(lists, TaskList{Subtopology: task.Subtopology})
		}
		last := &lists[len(lists)-1]
		last.Partitions = append(last.Partitions, task.Partition)
	}
	return lists
}

// shared counts the tasks that have the same role in both sets.
func (t Tasks) shared(u Tasks) (n int) {
	for task, role := range t {
		if u[task] == role {
			n++
		}
	}
	return n
}

// Offsets has the sum of each task's changelog offsets. It is immutable.
type Offsets map[Task]int64

// Endpoint is where an instance serves interactive queries. The zero value is none.
type Endpoint struct {
	Host string
	Port uint16
}

// Profile is a member's metadata.
type Profile struct {
	InstanceID, RackID   string
	ClientID, ClientHost string
	RebalanceTimeout     types.Millis
	TopologyEpoch        int32
	ProcessID            string
	Endpoint             Endpoint
	Tags                 []Pair
}

// assignsAlike reports whether an assignor would treat both members in the same way.
func (p *Profile) assignsAlike(q *Profile) bool {
	return p.RackID == q.RackID && p.TopologyEpoch == q.TopologyEpoch && p.ProcessID == q.ProcessID && slices.Equal(p.Tags, q.Tags)
}

func (p *Profile) equal(q *Profile) bool {
	return p.assignsAlike(q) && p.InstanceID == q.InstanceID && p.ClientID == q.ClientID && p.ClientHost == q.ClientHost &&
		p.RebalanceTimeout == q.RebalanceTimeout && p.Endpoint == q.Endpoint
}

// MemberState says how far a member is from its target. The values are Kafka's.
type MemberState int8

// The states of a member.
const (
	Reconciled MemberState = iota + 1
	Unrevoked              // it has yet to give up tasks
	Unreleased             // it waits for another member to do so
)

// Position is a member's epoch and current assignment.
type Position struct {
	Epoch, Previous    int32
	State              MemberState
	Assigned, Revoking Tasks
	// Since has the member epoch in which each active task was assigned.
	Since map[Task]int32
}

func (p *Position) runs(task Task) bool {
	return p.Assigned[task] == Active || p.Revoking[task] == Active
}

// session is what the coordinator knows of a member only in memory.
type session struct {
	offsets, endOffsets Offsets
	// former are the tasks that the member had at another cluster. They count until formerUntil.
	former      Tasks
	formerUntil types.Millis
	// isUnconfirmed is set from a change of the assignment within one epoch until the member reports it. The member
	// could not notice that it has missed such a response.
	isUnconfirmed bool
	wasAnswered   bool
}
