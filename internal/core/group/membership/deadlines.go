package membership

import (
	"iter"
	"maps"
	"slices"

	"tidemark/internal/core/types"
)

// Deadlines holds the times by which a group's members must send a heartbeat, and give up what was revoked.
type Deadlines struct {
	revoking    func(member string) (epoch int32, isRevoking bool)
	sessions    map[string]types.Millis
	revocations map[string]revocation
	// next is at or before the earliest deadline, or 0.
	next types.Millis
}

type revocation struct {
	epoch int32
	by    types.Millis
}

// NewDeadlines returns an empty set. revoking returns the epoch of a member that has yet to confirm a revocation.
func NewDeadlines(revoking func(member string) (epoch int32, isRevoking bool)) Deadlines {
	return Deadlines{revoking: revoking, sessions: map[string]types.Millis{}, revocations: map[string]revocation{}}
}

// Next returns a time before which nothing expires, and false if nothing will.
func (d *Deadlines) Next() (types.Millis, bool) { return d.next, d.next != 0 }

// Renew sets the end of a member's session.
func (d *Deadlines) Renew(member string, until types.Millis) {
	d.sessions[member] = until
	d.include(until)
}

// Sessions yields each member with the end of its session.
func (d *Deadlines) Sessions() iter.Seq2[string, types.Millis] { return maps.All(d.sessions) }

// AwaitRevocation sets a deadline that applies as long as the member is revoking in its present epoch.
func (d *Deadlines) AwaitRevocation(member string, by types.Millis) {
	if epoch, isRevoking := d.revoking(member); isRevoking {
		d.revocations[member] = revocation{epoch, by}
		d.include(by)
	}
}

// Forget removes a member's deadlines.
func (d *Deadlines) Forget(member string) {
	delete(d.sessions, member)
	delete(d.revocations, member)
}

// Postpone follows a failed write. It moves the deadlines that have passed to a later time, and shortens none.
func (d *Deadlines) Postpone(members iter.Seq[string], now, until types.Millis) {
	for member := range members {
		if d.sessions[member] <= now {
			d.sessions[member] = until
		}
		r := d.revocations[member]
		if r.by <= now || !d.applies(member, r) {
			d.AwaitRevocation(member, max(r.by, until))
		}
	}
	d.findNext()
}

func (d *Deadlines) applies(member string, r revocation) bool {
	epoch, isRevoking := d.revoking(member)
	return isRevoking && epoch == r.epoch
}

// Expired is a member that has missed a deadline. Why is for the log.
type Expired struct{ MemberID, Why string }

// Expire forgets and returns the members that have missed a deadline. One whose join was undone can be among them.
func (d *Deadlines) Expire(now types.Millis) (expired []Expired) {
	if d.next == 0 || now < d.next {
		return nil
	}
	for _, member := range slices.Sorted(maps.Keys(d.sessions)) {
		if d.sessions[member] <= now {
			d.Forget(member)
			expired = append(expired, Expired{member, "its session expired"})
		}
	}
	for _, member := range slices.Sorted(maps.Keys(d.revocations)) {
		r := d.revocations[member]
		if r.by > now {
			continue
		}
		delete(d.revocations, member)
		if d.applies(member, r) {
			d.Forget(member)
			expired = append(expired, Expired{member, "it did not revoke its partitions within its rebalance timeout"})
		}
	}
	d.findNext()
	return expired
}

func (d *Deadlines) include(at types.Millis) {
	if d.next == 0 || at < d.next {
		d.next = at
	}
}

// findNext is not needed after a heartbeat, which only moves a deadline to a later time.
func (d *Deadlines) findNext() {
	d.next = 0
	for _, at := range d.sessions {
		d.include(at)
	}
	for _, r := range d.revocations {
		d.include(r.by)
	}
}
