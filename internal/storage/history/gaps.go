package history

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"tidemark/internal/core/meta"
	"tidemark/internal/core/types"
)

// The causes of gaps.
const (
	GapDown        = "STANDBY_DOWN"
	GapStalled     = "STANDBY_STALLED"
	GapClockJump   = "CLOCK_JUMP"
	GapUnreachable = "SOURCE_UNREACHABLE"
	GapPaused      = "MIRROR_PAUSED"
	GapWriteFailed = "WRITE_FAILED"
	// GapNotStarted lasts until the node first reaches the source.
	GapNotStarted = "NOT_STARTED"
)

// Gap is a period of which a node does not know the source's state. From and To themselves are known.
type Gap struct {
	From types.Millis `json:"from"`
	// To is 0 while the gap lasts.
	To    types.Millis `json:"to,omitempty"`
	Cause string       `json:"cause"`
}

// Contains reports whether a time lies inside the gap.
func (g Gap) Contains(at types.Millis) bool { return g.From < at && (g.To == 0 || at < g.To) }

// GapError is the error for a time inside a gap. It matches ErrNoHistory.
type GapError struct{ Gap }

func (e GapError) Error() string { return fmt.Sprintf("%v (%s)", ErrNoHistory, e.Cause) }
func (e GapError) Unwrap() error { return ErrNoHistory }

// silenceLimit is how long a poll of the source may be overdue without having failed.
const silenceLimit types.Millis = 10_000

// contact is a mirror's polling of the source's metadata.
type contact struct {
	// last is the last success, and period the time until the next poll.
	last, period types.Millis
	failed       bool
	// successes counts since the last failure or the beginning of a gap.
	successes int
}

// SeeContact takes the outcome of a poll of a mirror's source, which is repeated after period.
func (s *Store) SeeContact(mirror string, period types.Millis, succeeded bool) {
	if !s.IsOn(mirror) {
		return
	}
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	c := s.inbox.contacts[mirror]
	if succeeded {
		c = contact{last: s.now(), period: period, successes: c.successes + 1}
	} else {
		c.failed, c.successes = true, 0
	}
	s.inbox.contacts[mirror] = c
}

// recordGaps opens and closes each mirror's gap. interruption is the node's own, if it has a cause.
func (s *Store) recordGaps(image *meta.Image, interruption Gap, at types.Millis) {
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	for mirror := range *s.windows.Load() {
		c, key := s.inbox.contacts[mirror], openGapKeys+mirror
		gap, isOpen := decodeGap(s.journal.state[key])
		begun := interruption
		if s.journal.state[watchedKeys+mirror] == "" && c.last == 0 {
			begun = Gap{From: at - 1, Cause: GapNotStarted}
		} else if begun.Cause == "" {
			begun = s.lostContact(image, mirror, c, at)
		}
		s.journal.set(watchedKeys+mirror, "1")
		switch {
		case begun.Cause != "":
			c.successes = 0
			s.inbox.contacts[mirror] = c
			if !isOpen {
				s.journal.setJSON(key, Gap{From: begun.From, Cause: begun.Cause})
			}
		case isOpen && c.successes >= pollsToClose(gap):
			gap.To = at
			s.journal.set(key, "")
			s.journal.setJSON(fmt.Sprint(closedGapKeys, mirror, sep, gap.From), gap)
		}
	}
}

// pollsToClose is two, so that the settings have been copied and the partitions have had a period to catch up.
func pollsToClose(gap Gap) int {
	if gap.Cause == GapNotStarted {
		return 1
	}
	return 2
}

// lostContact returns the gap of a mirror that no longer reaches its source. It begins once the next
// poll was due and what the mirror had copied until then has been recorded.
func (s *Store) lostContact(image *meta.Image, mirror string, c contact, at types.Millis) Gap {
	heard := max(c.last, s.polled[poll{mirror, Groups}])
	from := c.last + c.period + 2*s.Interval()
	e, exists := image.Mirror(mirror)
	switch {
	case c.last == 0 || !exists || at <= from:
		return Gap{}
	case c.failed:
		return Gap{From: from, Cause: GapUnreachable}
	case e.Record.Want != meta.WantRunning:
		return Gap{From: max(from, heard), Cause: GapPaused}
	case at-heard > c.period+silenceLimit:
		return Gap{From: max(from, heard), Cause: GapUnreachable}
	}
	return Gap{}
}

func decodeGap(value string) (g Gap, ok bool) {
	err := json.Unmarshal([]byte(value), &g)
	return g, err == nil
}

// gaps returns the node's gaps in a mirror's history, oldest first. They can overlap.
func (s *Store) gaps(mirror string) (list []Gap) {
	add := func(value string) {
		if g, ok := decodeGap(value); ok {
			list = append(list, g)
		}
	}
	add(s.journal.state[openGapKeys+mirror])
	for key, value := range withPrefix(s.journal.state, closedGapKeys) {
		if of, _, _ := strings.Cut(key, sep); of == mirror || of == "" {
			add(value)
		}
	}
	for key, value := range withPrefix(s.journal.state, unwrittenKeys) {
		from, _ := strconv.ParseInt(key, 10, 64)
		to, _ := strconv.ParseInt(value, 10, 64)
		list = append(list, Gap{types.Millis(from) - 1, types.Millis(to), GapWriteFailed})
	}
	if s.failingSince > 0 {
		list = append(list, Gap{From: s.failingSince - 1, Cause: GapWriteFailed})
	}
	slices.SortFunc(list, func(a, b Gap) int { return cmp.Compare(a.From, b.From) })
	return list
}

// gapAt returns the earliest of a mirror's gaps that contains a time.
func gapAt(gaps []Gap, at types.Millis) (Gap, bool) {
	i := slices.IndexFunc(gaps, func(g Gap) bool { return g.Contains(at) })
	if i < 0 {
		return Gap{}, false
	}
	return gaps[i], true
}

// lastKnown returns at, or the last time before it that is not inside a gap.
func (s *Store) lastKnown(mirror string, at types.Millis) types.Millis {
	gaps, cached := s.gapCache[mirror]
	if !cached {
		gaps = s.gaps(mirror)
		s.gapCache[mirror] = gaps
	}
	for _, g := range slices.Backward(gaps) {
		if g.Contains(at) && g.Cause != GapNotStarted {
			at = g.From
		}
	}
	return at
}

// expireGaps forgets the gaps that ended before a time, and those of mirrors whose history is off.
func (s *Store) expireGaps(before types.Millis) {
	for key, value := range withPrefix(s.journal.state, unwrittenKeys) {
		if end, _ := strconv.ParseInt(value, 10, 64); types.Millis(end) < before {
			s.journal.set(unwrittenKeys+key, "")
		}
	}
	for key, value := range withPrefix(s.journal.state, closedGapKeys) {
		if g, _ := decodeGap(value); g.To < before {
			s.journal.set(closedGapKeys+key, "")
		}
	}
	for mirror := range withPrefix(s.journal.state, watchedKeys) {
		if !s.isOn(mirror) {
			s.journal.set(watchedKeys+mirror, "")
			s.journal.set(openGapKeys+mirror, "")
		}
	}
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	maps.DeleteFunc(s.inbox.contacts, func(mirror string, _ contact) bool { return !s.isOn(mirror) })
}
