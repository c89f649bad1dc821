package sourceloss

import (
	"math"
	"slices"

	"tidemark/internal/core/standby/txnhistory"
	"tidemark/internal/core/types"
)

const (
	// turnoverMs is how long any topic's removal counts, and how old a topic must be to count as lasting.
	turnoverMs types.Millis = 24 * 3600 * 1000
	// slowTurnoverMs is how long the removal of a proven topic counts. By default its copy lasts as long.
	slowTurnoverMs = 7 * turnoverMs
)

// Turnover notices when a source's topics are deleted or recreated one after another until they amount to a loss.
// The zero value has seen no topic.
type Turnover struct {
	live map[string]member
	// removed has the topics that were removed within the last day, oldest removal first.
	removed []member
	// earlier has those that were removed between a day and a week ago, in the same order, if isProven holds for them.
	earlier []member
}

type member struct {
	name              string
	id                types.TopicID
	seenAt, removedAt types.Millis
	// wasThere is set for the topics of the first listing that had any.
	wasThere bool
}

// Observe takes a listing of the source, of which only the topics in scope count. It returns the topics that were
// removed if those of the last day are all that there were or most of the lasting ones, or those of the last week leave
// few.
func (t *Turnover) Observe(now types.Millis, listed Topics, inScope func(name string) bool) (lost []string) {
	t.update(now, listed, inScope)
	if !t.tookAll() && !t.tookMost(now) && !t.tookMostSlowly() {
		return nil
	}
	for _, m := range slices.Concat(t.earlier, t.removed) {
		lost = append(lost, m.name)
	}
	slices.Sort(lost)
	t.Forget()
	return slices.Compact(lost)
}

// Forget stops counting the removals so far.
func (t *Turnover) Forget() { t.removed, t.earlier = nil, nil }

func (t *Turnover) update(now types.Millis, listed Topics, inScope func(string) bool) {
	if t.live == nil {
		t.live = map[string]member{}
	}
	for name, m := range t.live {
		if !listed.Has(name, m.id) {
			m.removedAt = now
			t.removed = append(t.removed, m)
			delete(t.live, name)
		} else if !inScope(name) {
			delete(t.live, name)
		}
	}
	t.removed = slices.DeleteFunc(t.removed, func(m member) bool {
		isBack := listed.Has(m.name, m.id) // a broker had stale metadata
		if isBack && inScope(m.name) {
			t.live[m.name] = m
		}
		return isBack || !inScope(m.name)
	})
	for len(t.removed) > 0 && now-t.removed[0].removedAt > turnoverMs {
		if t.removed[0].isProven() {
			t.earlier = append(t.earlier, t.removed[0])
		}
		t.removed = t.removed[1:]
	}
	t.earlier = slices.DeleteFunc(t.earlier, func(m member) bool {
		return now-m.removedAt > slowTurnoverMs || listed.Has(m.name, m.id) || !inScope(m.name)
	})
	isFirst := len(t.live)+len(t.removed) == 0
	for name, id := range listed {
		m, known := t.live[name]
		if !known && !inScope(name) {
			continue
		}
		if !known {
			m = member{name: name, seenAt: now, wasThere: isFirst}
		}
		m.id = id
		t.live[name] = m
	}
}

// tookAll reports whether there were several topics at the time of one removal, of which none is left.
func (t *Turnover) tookAll() bool {
	oldest := types.Millis(math.MaxInt64)
	for _, m := range t.live {
		oldest = min(oldest, m.seenAt)
	}
	// went is the time of the last removal so far that no live topic is older than.
	went := types.Millis(-1)
	for _, m := range t.removed {
		if m.seenAt < went {
			return true
		}
		if m.removedAt <= oldest {
			went = m.removedAt
		}
	}
	return false
}

// tookMost reports whether ten or more lasting topics went and are the majority of those, or several went and leave
// less than a quarter of the topics that there were. A topic of unknown age does not count if one with a new name has
// appeared since the removals began, because that is how short-lived topics come and go.
func (t *Turnover) tookMost(now types.Millis) bool {
	removed, internal, ofUnknownAge, firstAt := 0, 0, 0, now
	wasRemoved := map[string]bool{}
	for _, m := range t.removed {
		wasRemoved[m.name] = true
		if !m.isLasting(m.removedAt) {
			continue
		}
		removed++
		firstAt = min(firstAt, m.removedAt)
		if txnhistory.IsStreamsInternal(m.name) {
			internal++
		} else if m.removedAt-m.seenAt < turnoverMs {
			ofUnknownAge++
		}
	}
	lasting, older, added := 0, 0, 0
	for _, m := range t.live {
		if m.isLasting(now) {
			lasting++
		} else if !wasRemoved[m.name] && m.seenAt >= firstAt {
			added++
		}
		if m.seenAt < firstAt {
			older++
		}
	}
	removed -= min(ofUnknownAge, added)
	if removed-internal < 2 { // a reset of Kafka Streams, or a single removal
		return false
	}
	return removed >= bulk && removed > lasting || removed > 3*older
}

// tookMostSlowly reports whether several proven topics went within a week, and over three times as many as are left. A
// topic with a new name counts as left, so that topics which are named after their day can replace each other.
func (t *Turnover) tookMostSlowly() bool {
	gone, firstAt := map[string]bool{}, types.Millis(math.MaxInt64)
	for _, m := range slices.Concat(t.earlier, t.removed) {
		if m.isProven() && m.seenAt < firstAt {
			gone[m.name] = true
			firstAt = min(firstAt, m.removedAt)
		}
	}
	left := 0
	for name := range t.live {
		if !gone[name] && !txnhistory.IsStreamsInternal(name) {
			left++
		}
	}
	return len(gone) > 1 && len(gone) > 3*left
}

// isProven reports whether a removed topic was seen for a whole day, and is none that a reset of Kafka Streams deletes.
func (m member) isProven() bool {
	return m.removedAt-m.seenAt >= turnoverMs && !txnhistory.IsStreamsInternal(m.name)
}

// isLasting is true for a topic of unknown age, so that a restart does not lower the guard.
func (m member) isLasting(at types.Millis) bool { return m.wasThere || at-m.seenAt >= turnoverMs }
