//go:build kafka

package clients

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"tidemark/test/fixture/site"
)

// move is one change of the primary, and what is required of it.
type move struct {
	// row names it in the table.
	row string
	to  site.Endpoints
	// command makes the change.
	command func()
	// excused are the applications that need not continue.
	excused func(*app) bool
	// lossy says that the old primary may have acknowledged writes that the new one lacks.
	lossy bool
	// tail says that it certainly has.
	tail bool
	// toKafka says that the new primary knows nothing of the producers.
	toKafka bool
}

func nobody(*app) bool { return false }

// perform makes the move, and checks that the applications continue and that the data is right.
func (f *fleet) perform(t *testing.T, m move) *result {
	r := &result{resumed: map[*app]time.Duration{}}
	excused := slices.DeleteFunc(f.all(), func(a *app) bool { return !m.excused(a) })
	m.excused = func(a *app) bool { return slices.Contains(excused, a) }
	began := time.Now()
	m.command()
	r.command = time.Since(began)
	since, isNew := time.Now(), f.feed.start(f.t, m.to)
	required := slices.DeleteFunc(slices.Clone(f.steady), m.excused)
	f.each(required, func(ctx context.Context, a *app) bool {
		_, ok := f.awaitWork(ctx, a, m.to, since, isNew)
		if a.kind == streams && ok { // its progress is only seen by polling
			r.resumed[a] = time.Since(began)
		}
		return ok
	})
	if !m.toKafka {
		f.resumeSpecial(t, m)
	}
	for _, a := range f.steady {
		when, ok := f.worked(t.Context(), a, m.to, since, isNew)
		dead, lastError := a.state()
		switch {
		case ok && !dead && r.resumed[a] == 0:
			r.resumed[a] = when.Sub(began)
		case ok && !dead:
		case m.excused(a) || m.lossy && a.diedInDoubt(since):
			delete(r.resumed, a)
			t.Logf("%s does not continue: %.200s", a.name, lastError)
		default:
			delete(r.resumed, a)
			t.Errorf("%s did not continue: %s", a.name, lastError)
		}
	}
	f.feed.stop()
	f.check(t, m, r, began)
	record(t, m.row, r)
	return r
}

// diedInDoubt reports whether a producer got a fatal error for a commit that it had asked of the old primary.
func (a *app) diedInDoubt(moved time.Time) bool {
	dead, _ := a.state()
	return dead && a.awaitsCommit(moved)
}

// awaitsCommit reports whether a producer has no outcome for a commit that it asked for before a time.
func (a *app) awaitsCommit(before time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.kind != transactional || len(a.writes) == 0 {
		return false
	}
	last := a.writes[len(a.writes)-1]
	return last.outcome == unknown && last.committing.Before(before)
}

// resumeSpecial lets the special producers continue. A stale instance gets there before its successor.
func (f *fleet) resumeSpecial(t *testing.T, m move) {
	moving := func(apps ...[]*app) []*app { return slices.DeleteFunc(slices.Concat(apps...), m.excused) }
	writeOnce := func(ctx context.Context, a *app) bool { return a.writeOnce(ctx) }
	close(f.moved)
	fenced := f.each(moving(f.stale), writeOnce)
	for _, a := range moving(f.stale) {
		if dead, _ := a.state(); !slices.Contains(fenced, a) || !dead {
			t.Errorf("%s is not fenced", a.name)
		}
	}
	stopped := f.each(moving(f.idle, f.successor), writeOnce)
	stopped = append(stopped, f.each(moving(f.halfway, f.inDoubt), func(ctx context.Context, a *app) bool {
		return f.awaitSpecial(ctx, a) && a.writeOnce(ctx)
	})...)
	for _, a := range stopped {
		if _, lastError := a.state(); m.lossy && slices.Contains(f.inDoubt, a) && a.diedInDoubt(time.Now()) {
			t.Logf("%s stopped: %.200s", a.name, lastError)
		} else {
			t.Errorf("%s did not continue: %s", a.name, lastError)
		}
	}
}

// check reads the new primary until it agrees with every application, or the time is up.
func (f *fleet) check(t *testing.T, m move, r *result, began time.Time) {
	ctx, cancel := context.WithTimeout(t.Context(), waitLimit/3)
	defer cancel()
	var faults []string
	for {
		readAt := time.Now()
		if log, err := readCommitted(t.Context(), m.to, f.topics()...); err != nil {
			faults = []string{err.Error()}
		} else {
			faults = append(f.compare(log, m, r, began, readAt), f.unaccepted(t.Context(), m.to)...)
		}
		if len(faults) == 0 || !pause(ctx) {
			break
		}
	}
	for _, fault := range faults {
		t.Error(fault)
	}
}

// unaccepted names the share groups of which the primary does not know that they have accepted every record.
func (f *fleet) unaccepted(ctx context.Context, at site.Endpoints) (faults []string) {
	for _, a := range f.steady {
		if a.kind != share {
			continue
		}
		if lag, err := shareLag(ctx, at, a.id); err != nil {
			faults = append(faults, fmt.Sprintf("%s: %v", a.name, err))
		} else if lag > 0 {
			faults = append(faults, fmt.Sprintf("%s: has not accepted %d records", a.name, lag))
		}
	}
	return faults
}

func (f *fleet) compare(log committed, m move, r *result, began, readAt time.Time) (faults []string) {
	r.tail, r.skipped, r.duplicates, r.failedSends = 0, map[string]int{}, map[string]int{}, map[string]int{}
	for _, a := range f.all() {
		got := a.judge(log, began, readAt)
		require := func(ok bool, format string, n int) {
			if !ok {
				got.faults = append(got.faults, fmt.Sprintf(format, n))
			}
		}
		_, continues := r.resumed[a]
		// sarama without a group never checks for truncation, and its producers retry only three times.
		blind := m.lossy && a.library == sarama && a.kind == assigned
		require(got.skipped == 0 || blind, "skipped %d records", got.skipped)
		require(got.unread == 0 || !continues, "has not processed %d records", got.unread)
		require(got.tail == 0 || m.lossy, "lost %d acknowledged writes", got.tail)
		require(got.duplicates == 0 || a.kind == plain || a.library == sarama && got.failedSends > 0, "wrote %d duplicates", got.duplicates)
		require(got.failedSends == 0 || m.lossy || m.excused(a) || a.library == sarama, "had %d failed sends", got.failedSends)
		if got.skipped > 0 {
			delete(r.resumed, a)
		}
		r.tail += got.tail
		r.skipped[a.name], r.duplicates[a.name], r.failedSends[a.name] = got.skipped, got.duplicates, got.failedSends
		for _, fault := range got.faults {
			faults = append(faults, a.name+": "+fault)
		}
	}
	if m.tail && r.tail == 0 {
		faults = append(faults, "no tail was lost, so the run proves less than it should")
	}
	return faults
}
