package streams

import (
	"cmp"
	"maps"
	"slices"
)

// Assignor is the name of the only assignor.
const Assignor = "sticky"

// maxStandbyTasks bounds the time and the records of an assignment.
const maxStandbyTasks = 2 * MaxTasks

// worker is a member during an assignment.
type worker struct {
	id                       string
	process                  *process
	previous, former, target Tasks
	offsets                  Offsets
}

type process struct {
	workers int
	holds   map[Task]bool
}

// retarget computes the target assignment of the group epoch. It is empty while the topics do not fit.
func (g *Group) retarget(env Env) {
	workers := g.workers(env)
	if g.layout.problem == nil {
		var all, stateful []Task
		for _, s := range g.topology.sortedByID() {
			for n := range g.layout.tasks[s.ID] {
				all = append(all, Task{s.ID, n})
				if len(s.Changelogs) > 0 {
					stateful = append(stateful, Task{s.ID, n})
				}
			}
		}
		distribute(workers, all, Active, 1)
		distribute(workers, stateful, Standby, min(int(env.Standbys), maxStandbyTasks/max(len(stateful), 1)))
	}
	for _, w := range workers {
		if !maps.Equal(w.previous, w.target) {
			g.Write(record(KindTarget, w.id, w.target))
		}
	}
	g.Write(record(KindTargetEpoch, "", g.Epoch()))
	g.assignAfter = env.Now + env.AssignmentInterval
}

func (g *Group) workers(env Env) (workers []*worker) {
	processes := map[string]*process{}
	for _, id := range g.memberIDs() {
		name := g.members[id].ProcessID
		if processes[name] == nil {
			processes[name] = &process{holds: map[Task]bool{}}
		}
		processes[name].workers++
		s := g.session(id)
		if env.Now >= s.formerUntil {
			s.former = nil
		}
		workers = append(workers, &worker{
			id: id, process: processes[name], previous: g.target(id), former: s.former, target: Tasks{}, offsets: s.offsets,
		})
	}
	return workers
}

// distribute gives each task to up to copies workers, in processes that do not hold it yet. Workers first get the
// tasks that they have state for, up to an equal share. The others go where the load is lowest.
func distribute(workers []*worker, tasks []Task, role Role, copies int) {
	processes := map[*process]bool{}
	total := 0
	for _, w := range workers {
		processes[w.process] = true
		total += len(w.target)
	}
	if role == Standby {
		copies = min(copies, len(processes)-1)
	}
	total += copies * len(tasks)
	share, spare := total/len(workers), total%len(workers) // spare workers may have one more than the share
	needed := map[Task]int{}
	for _, task := range tasks {
		needed[task] = copies
	}
	give := func(w *worker, task Task) {
		if len(w.target) == share {
			spare--
		}
		w.target[task] = role
		w.process.holds[task] = true
		needed[task]--
	}
	for _, c := range claims(workers, needed, role) {
		room := share + min(max(spare, 0), 1) - len(c.worker.target)
		if room > 0 && needed[c.task] > 0 && !c.worker.process.holds[c.task] {
			give(c.worker, c.task)
		}
	}
	for _, task := range tasks {
		for needed[task] > 0 {
			give(leastLoaded(workers, task), task)
		}
	}
}

func leastLoaded(workers []*worker, task Task) (best *worker) {
	for _, w := range workers {
		if (best == nil || w.hasLessThan(best)) && !w.process.holds[task] {
			best = w
		}
	}
	return best
}

func (w *worker) hasLessThan(v *worker) bool {
	if len(w.target) != len(v.target) {
		return len(w.target) < len(v.target)
	}
	return len(w.process.holds)*v.process.workers < len(v.process.holds)*w.process.workers
}

// claim is a worker's reason to get a task.
type claim struct {
	worker *worker
	task   Task
	reason int
	// weight orders the claims of one reason, highest first.
	weight int64
}

// The reasons for a claim, strongest first. Members reach a new cluster one by one, and the first gets all tasks.
// Those must go back to the members that have their state.
const (
	hadAtFormerCluster = iota
	hasInSameRole
	hasInOtherRole
	hasLocalState
)

// claims returns all claims to the needed tasks, strongest first.
func claims(workers []*worker, needed map[Task]int, role Role) (all []claim) {
	add := func(c claim) {
		if needed[c.task] > 0 {
			all = append(all, c)
		}
	}
	elsewhere := stateElsewhere(workers)
	for _, w := range workers {
		for task, had := range w.former {
			if had == role {
				add(claim{w, task, hadAtFormerCluster, 0})
			}
		}
		for task, has := range w.previous {
			if has == role { // a worker above its share gives up what others can continue best
				add(claim{w, task, hasInSameRole, -elsewhere[task]})
			} else {
				add(claim{w, task, hasInOtherRole, w.offsets[task]})
			}
		}
		for task, offset := range w.offsets {
			add(claim{w, task, hasLocalState, offset})
		}
	}
	slices.SortStableFunc(all, func(a, b claim) int {
		return cmp.Or(cmp.Compare(a.reason, b.reason), cmp.Compare(b.weight, a.weight),
			cmp.Compare(a.task.Partition, b.task.Partition), a.task.Compare(b.task))
	})
	return all
}

// stateElsewhere returns each task's highest reported offset outside the process that runs it.
func stateElsewhere(workers []*worker) Offsets {
	owners := map[Task]*process{}
	for _, w := range workers {
		for task, role := range w.previous {
			if role == Active {
				owners[task] = w.process
			}
		}
	}
	highest := Offsets{}
	for _, w := range workers {
		for task, offset := range w.offsets {
			if owners[task] != w.process {
				highest[task] = max(highest[task], offset)
			}
		}
	}
	return highest
}
