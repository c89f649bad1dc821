package history

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"tidemark/internal/core/types"
)

// clockWatch compares the wall clock with the time that has really passed between two readings.
type clockWatch struct {
	// elapsed is Options.Elapsed at the last reading, if there was one since the node started.
	elapsed types.Millis
	started bool
	// repeating is the period that the clock shows for a second time, because it was set back.
	repeating Gap
	// behindSince is the elapsed time at which that began.
	behindSince types.Millis
}

// clockSettlesMs is how long a clock must stay behind before history is discarded for it. A node
// can start with a stale clock, which is soon corrected.
const clockSettlesMs types.Millis = 5 * 60_000

// tolerance is how late a Record may be, and how far the clock may be set back, without a gap.
func (s *Store) tolerance() types.Millis { return max(2*s.Interval(), 3000) }

// now never returns a time that has been recorded, even if the clock was set back.
func (s *Store) now() types.Millis { return max(s.o.Now(), types.Millis(s.recorded.Load())+1) }

// isWatched reports whether a state has a frame for every interval in which the node was running.
func isWatched(state map[string]string) bool {
	for range withPrefix(state, watchedKeys) {
		return true
	}
	return false
}

// readClock returns the time for the next frame, and the gap since the last known time, if there is one.
func (s *Store) readClock(last types.Millis) (now types.Millis, gap Gap) {
	wall, elapsed := s.o.Now(), s.o.Elapsed()
	passed, restarted := elapsed-s.clock.elapsed, !s.clock.started
	s.clock.elapsed, s.clock.started = elapsed, true
	if last-wall > s.tolerance() {
		gap = s.clockWentBack(last, wall)
		return s.now(), gap
	}
	s.clock.repeating = Gap{}
	now = max(wall, last+1)
	gap = Gap{From: min(last+s.Interval(), now-1)}
	switch {
	case last == 0:
	case restarted && isWatched(s.journal.state):
		gap.Cause = GapDown
		s.skip(last, now) // the clock may have jumped meanwhile
	case restarted || now-last <= s.Interval()+s.tolerance():
	case now-last-passed > s.tolerance():
		gap.Cause = GapClockJump
		s.skip(last+passed, now)
	default:
		gap.Cause = GapStalled
	}
	return now, gap
}

// clockWentBack handles a clock that is behind the journal. If it keeps showing times that the
// journal has jumped over, it had been ahead, and the history continues from here. Otherwise the times
// that it shows have two meanings, and nothing is known until it has passed the journal again.
func (s *Store) clockWentBack(last, wall types.Millis) Gap {
	if s.clock.repeating.Cause == "" {
		s.o.Logger.Warn("the clock is behind the history, which has a gap until the clock has caught up", "behindMs", last-wall)
		s.clock.repeating, s.clock.behindSince = Gap{From: wall - s.Interval(), To: last, Cause: GapClockJump}, s.clock.elapsed
	}
	if s.clock.elapsed-s.clock.behindSince >= clockSettlesMs {
		s.clock.behindSince = s.clock.elapsed // the journal is read once in such a period
		state, known, err := s.journal.reader().stateAt(wall + s.Interval() + s.tolerance())
		if err == nil && known < wall && isWatched(state) {
			s.o.Logger.Warn("the clock had been ahead; the history of that period is discarded", "aheadMs", last-wall)
			s.rewind(known, wall)
			return Gap{From: known, Cause: GapClockJump}
		}
	}
	s.clock.repeating.From = min(s.clock.repeating.From, wall-1)
	shown := s.clock.repeating
	shown.To = min(wall+s.Interval()+s.tolerance(), shown.To)
	s.journal.setJSON(fmt.Sprint(closedGapKeys, sep, s.clock.repeating.To), shown)
	return Gap{From: last, Cause: GapClockJump}
}

// rewind moves all that was dated after now, by a clock that was ahead, back to now.
// known is the last time that was recorded before the clock jumped.
func (s *Store) rewind(known, now types.Millis) {
	s.recorded.Store(int64(now - 1))
	s.journal.rewind()
	s.removals.redate(now)
	s.nextExpiry = 0
	clear(s.polled)
	for _, r := range s.allReplicas() {
		if r.info.Since > now || r.info.Gone > now {
			r.info.Since, r.info.Gone = min(r.info.Since, now), min(r.info.Gone, now)
			s.saveInfo(r)
		}
	}
	for _, g := range s.groups {
		g.at, g.whole = min(g.at, now), min(g.whole, now)
	}
	for key, n := range s.notices {
		n.Before = min(n.Before, known)
		n.At, n.Last, s.unsaved[key] = min(n.At, now), min(n.Last, now), true
	}
	for _, prefix := range []string{openGapKeys, closedGapKeys} {
		for key, value := range withPrefix(s.journal.state, prefix) {
			if g, _ := decodeGap(value); g.From > known || g.To > now {
				s.journal.set(prefix+key, "")
				if g.From <= known {
					g.To = now
					s.journal.setJSON(prefix+key, g)
				}
			}
		}
	}
	for _, skipped := range *s.skips.Load() {
		if skipped.To > now {
			s.journal.set(fmt.Sprint(skipKeys, skipped.From), "")
		}
	}
	s.skip(known, now)
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	clear(s.inbox.contacts)
}

// skip notes a period that does not count towards the age of the history.
func (s *Store) skip(from, to types.Millis) {
	if len(*s.windows.Load()) > 0 {
		s.journal.set(fmt.Sprint(skipKeys, from), fmt.Sprint(to))
		s.loadSkips()
	}
}

func (s *Store) loadSkips() {
	var list []Gap
	for key, value := range withPrefix(s.journal.state, skipKeys) {
		from, _ := strconv.ParseInt(key, 10, 64)
		to, _ := strconv.ParseInt(value, 10, 64)
		list = append(list, Gap{From: types.Millis(from), To: types.Millis(to)})
	}
	slices.SortFunc(list, func(a, b Gap) int { return cmp.Compare(b.From, a.From) })
	s.skips.Store(&list)
}

// cutoff returns the time before which history is older than a window.
func (s *Store) cutoff(now, window types.Millis) types.Millis {
	cutoff := now - window
	for _, skipped := range *s.skips.Load() {
		if skipped.To > cutoff && window > 0 {
			cutoff -= skipped.To - skipped.From
		}
	}
	return cutoff
}

func (s *Store) expireSkips(before types.Millis) {
	for _, skipped := range *s.skips.Load() {
		if skipped.To < before {
			s.journal.set(fmt.Sprint(skipKeys, skipped.From), "")
		}
	}
	s.loadSkips()
}
