package streams

// maxArrivalBytes bounds the memory of Arrivals.
const maxArrivalBytes = 2 << 20

// Arrivals remembers the tasks of unknown members until they join. A member that comes from another cluster
// has to abandon them, and joins without any. The zero value is empty.
type Arrivals struct {
	tasks map[[2]string]Tasks
	bytes int
}

// Note records the tasks in a heartbeat of an unknown member. At the limit it forgets all others.
//
// Java's client leaves out unchanged tasks, except after an error. Note asks for one retry in that case.
func (a *Arrivals) Note(group string, h *Heartbeat) (needsRetry bool) {
	key := [2]string{group, h.MemberID}
	_, isNoted := a.tasks[key]
	needsRetry = h.Owned == nil && h.Epoch > 0 && !isNoted
	if len(h.Owned) == 0 && !needsRetry {
		return false
	}
	const overhead = 48
	size := len(group) + len(h.MemberID) + 8*overhead
	for task := range h.Owned {
		size += len(task.Subtopology) + overhead
	}
	if size > maxArrivalBytes {
		return false
	}
	if len(a.tasks) == 0 || a.bytes+size > maxArrivalBytes {
		*a = Arrivals{tasks: map[[2]string]Tasks{}}
	}
	a.tasks[key] = h.Owned
	a.bytes += size
	return needsRetry
}

// Take returns and forgets a member's tasks.
func (a *Arrivals) Take(group, member string) Tasks {
	key := [2]string{group, member}
	tasks := a.tasks[key]
	delete(a.tasks, key)
	return tasks
}
