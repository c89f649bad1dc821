package streams

import (
	"maps"
	"slices"
)

// reconcile moves a member towards its target. It keeps its epoch until it has given up what is revoked.
func (g *Group) reconcile(env Env, h *Heartbeat) {
	p := g.position(h.MemberID)
	isAtTarget := p.State == Reconciled && p.Epoch == g.targetEpoch()
	if isAtTarget || h.mayOwn(p.Revoking) {
		return
	}
	next := g.revoke(h.MemberID)
	if !h.mayOwn(next.Revoking) {
		g.grant(h.MemberID, next)
	}
	maps.DeleteFunc(next.Since, func(task Task, _ int32) bool { return !next.runs(task) })
	if next.Epoch == p.Epoch && next.State == p.State && maps.Equal(next.Assigned, p.Assigned) {
		return
	}
	g.Write(record(KindPosition, h.MemberID, next))
	g.deadlines.AwaitRevocation(h.MemberID, env.Now+g.members[h.MemberID].RebalanceTimeout)
}

func (h *Heartbeat) mayOwn(tasks Tasks) bool {
	if h.Owned == nil {
		return len(tasks) > 0
	}
	return tasks.shared(h.Owned) > 0
}

// revoke returns a member's position without the tasks that are not in its target. A task whose role changes stays as a
// standby in between, so that its stores remain open.
func (g *Group) revoke(member string) *Position {
	p, target := g.position(member), g.target(member)
	next := &Position{Epoch: p.Epoch, Previous: p.Epoch, State: Unrevoked, Assigned: Tasks{}, Revoking: Tasks{}, Since: map[Task]int32{}}
	maps.Copy(next.Since, p.Since)
	for task, role := range p.Assigned {
		wanted, isWanted := target[task]
		switch {
		case !isWanted:
			next.Revoking[task] = role
		case role == Active && wanted != Active:
			next.Revoking[task] = Active
			next.Assigned[task] = wanted
		default:
			next.Assigned[task] = role
		}
	}
	return next
}

// grant moves a position to the target's epoch, and adds the tasks that other members have released.
func (g *Group) grant(member string, p *Position) {
	p.Epoch = g.targetEpoch()
	p.State = Reconciled
	p.Revoking = Tasks{}
	for task, role := range g.target(member) {
		switch {
		case p.Assigned[task] == role:
		case g.isBlocked(member, task, role):
			p.State = Unreleased
		default:
			p.Assigned[task] = role
			p.Since[task] = p.Epoch
		}
	}
}

func (g *Group) isBlocked(member string, task Task, role Role) bool {
	return slices.ContainsFunc(g.holders[task], func(other string) bool {
		if other == member {
			return false
		}
		wouldRunTwice := role == Active && g.position(other).runs(task)
		return wouldRunTwice || g.members[other].ProcessID == g.members[member].ProcessID
	})
}
