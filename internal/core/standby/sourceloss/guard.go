package sourceloss

import (
	"cmp"
	"maps"
	"slices"
)

// bulk is the number of removals from which losing the majority of the items is suspicious.
const bulk = 10

// Listing compares the items of one kind that a mirror has copied with those that its source lists.
type Listing struct {
	// Missing are the copied items that the source no longer lists. Remaining counts the others.
	Missing   []string
	Remaining int
	// OwnMissing and OwnRemaining are those that belong to the mirror's own user. After a loss
	// they are restored first, because the mirror cannot connect without them.
	OwnMissing   map[string]bool
	OwnRemaining int
	// Subjects has the user or client that a missing item belongs to, where one deletion removes
	// several items. Items of one subject count as one removal.
	Subjects map[string]string
	// Wiped is set if the source has also lost its topics.
	Wiped bool
	// Recorded is set if the cluster's metadata says that removals of this kind are held.
	Recorded bool
	// AreRights is set for ACLs and credentials. However many of them disappear, that is a revocation, unless
	// the source has lost its topics too.
	AreRights bool
	// StillInUse is set if this cluster's own applications may need the items, so that every removal is held.
	StillInUse bool
}

// Add counts one copied item. subject may be empty; own is set if the item belongs to the mirror's user.
func (l *Listing) Add(item, subject string, atSource, own bool) {
	if atSource {
		if l.Remaining++; own {
			l.OwnRemaining++
		}
		return
	}
	if l.OwnMissing == nil {
		l.OwnMissing, l.Subjects = map[string]bool{}, map[string]string{}
	}
	l.Missing, l.OwnMissing[item], l.Subjects[item] = append(l.Missing, item), own, subject
}

// Guard decides which removals of one kind are copied. The zero value holds none.
type Guard struct {
	held map[string]bool // true once the operator has accepted the removal
}

// Decide returns the missing items to keep. An item stays held until the source lists it again
// or the operator accepts its removal. Later removals are assessed on their own.
func (g *Guard) Decide(l Listing) (keep map[string]bool) {
	if l.AreRights && !l.Wiped && !l.StillInUse {
		g.held = nil
		return nil
	}
	resumed := l.Recorded && len(g.held) == 0 // after a restart, or on another node
	held := map[string]bool{}
	var fresh []string
	for _, item := range l.Missing {
		if accepted, known := g.held[item]; known || resumed {
			held[item] = accepted
		} else {
			fresh = append(fresh, item)
		}
	}
	if l.StillInUse || l.isLoss(fresh) {
		for _, item := range fresh {
			held[item] = false
		}
	}
	g.held, keep = held, map[string]bool{}
	for _, item := range g.Held() {
		keep[item] = true
	}
	return keep
}

// isLoss reports whether removals look like a loss: several that leave nothing, or most of many.
func (l Listing) isLoss(removed []string) bool {
	if l.Wiped {
		return !l.AreRights || len(removed) > l.Remaining-l.OwnRemaining
	}
	all, others := map[string]bool{}, map[string]bool{}
	for _, item := range removed {
		subject := cmp.Or(l.Subjects[item], item)
		if all[subject] = true; !l.OwnMissing[item] {
			others[subject] = true
		}
	}
	return len(all) > 1 && l.Remaining == 0 || len(others) > 1 && l.Remaining == l.OwnRemaining || len(all) >= bulk && len(removed) > l.Remaining
}

// Held lists the items that are kept, in order.
func (g *Guard) Held() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(g.held)), func(item string) bool { return g.held[item] })
}

// Accept allows held items to be removed.
func (g *Guard) Accept(items []string) {
	for _, item := range items {
		if _, ok := g.held[item]; ok {
			g.held[item] = true
		}
	}
}

// Withdraw holds the accepted items again that the last listing still had as missing, and counts them.
func (g *Guard) Withdraw() (n int) {
	for item, accepted := range g.held {
		if accepted {
			g.held[item] = false
			n++
		}
	}
	return n
}
